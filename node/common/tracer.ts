/**
 * Carries traces through object calls and jobs. Middleware cannot: several calls share one event, and a job
 * is stored in between.
 */

/** The key under which middleware offers a {@linkcode Tracer}. It is the same in all copies of devts. */
export const TRACER: unique symbol = Symbol.for("devts.tracer");

/** Maximum length of a trace context, in characters. */
export const MAX_TRACE = 1_000;

/** What only some spans of handlers have. */
export interface SpanDetails<T> {
  /** The key of the object whose method runs. */
  readonly key?: string;
  /** The consumer that processes messages of a topic. */
  readonly consumer?: { readonly topic: string; readonly name: string };
  /** The trace contexts of all messages of a batch. */
  readonly links?: readonly (string | undefined)[];
  /** Returns what was thrown, if a result of the work stands for an error. */
  readonly thrownIn?: (result: Awaited<T>) => Thrown | undefined;
}

/** What a handler has thrown, which may be `undefined`. */
export interface Thrown {
  readonly error: unknown;
}

/** Records spans. A span ends when its work returns, or when the promise that it returns settles. */
export interface Tracer {
  /** With `true`, a method also gets a span of its own if its caller is on the same node. */
  readonly resumesLocalCalls?: boolean;
  /** Runs work in a child of the current span. */
  start<T>(
    operation: "call" | "add" | "start" | "publish",
    name: string,
    work: () => T,
  ): T;
  /** Returns the current trace context as a string of at most {@linkcode MAX_TRACE} characters. */
  inject(): string | undefined;
  /** Runs work in the context that `inject` has returned, without a span of its own. */
  within?<T>(trace: string | undefined, work: () => T): T;
  /** Runs work in a child of the span whose context `inject` has returned, or else in a new trace. `step` names one of a workflow. */
  resume<T>(
    trace: string | undefined,
    name: string,
    work: () => T,
    id?: string,
    step?: string,
    details?: SpanDetails<T>,
  ): T;
}

/** Returns the tracer of the first middleware that has one. */
export function tracerOf(
  middleware: readonly (object & { readonly [TRACER]?: Tracer })[],
): Tracer | null {
  return middleware.find((one) => one[TRACER])?.[TRACER] ?? null;
}
