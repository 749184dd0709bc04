/** A message that has passed through an outbox has an origin. The stored format has no field for it, so it precedes the trace. */
import type { Encoded } from "./batch.ts";

/** To a tracer, this begins a header that it does not know. */
const MARK = "devts=";
const END = MARK.length + 24;

/** Returns a record with an origin. */
export function withOrigin<R extends Encoded>(record: R, origin: string): R {
  return { ...record, trace: `${MARK}${origin}&${record.trace}` };
}

/** Returns the origin in the field `trace`, or `null`. */
export function originIn(trace: string): string | null {
  return trace.startsWith(MARK) ? trace.slice(MARK.length, END) : null;
}

/** Returns the rest of that field. */
export function withoutOrigin(trace: string): string {
  return trace.startsWith(MARK) ? trace.slice(END + 1) : trace;
}
