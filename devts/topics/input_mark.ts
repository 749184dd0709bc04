/**
 * A consumer applies its own schema, as another deploy may have published the message. But the topic stores the output of
 * the publisher's schema, and a conversion, such as from euros to cents, must not apply twice. So a publisher marks the
 * records whose data is valid input: it has no schema, or one that accepts that data unchanged. The stored format has
 * no field for the mark, so it precedes the trace.
 */
import { withoutOrigin } from "./origin.ts";

/** No trace begins with it. */
export const INPUT_MARK = "!";

/** Returns true if the field `trace` has the mark. */
export function isInput(trace: string): boolean {
  return withoutOrigin(trace).startsWith(INPUT_MARK);
}

/** Returns what a tracer has written into that field. */
export function withoutMarks(trace: string): string {
  return withoutOrigin(trace).slice(isInput(trace) ? INPUT_MARK.length : 0);
}
