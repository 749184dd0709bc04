/**
 * Traces and metrics of a node by OpenTelemetry, as middleware. The API is an argument, so that
 * applications without OpenTelemetry do not depend on it.
 *
 * Names follow the semantic conventions for messaging. The context travels in the headers of an
 * event (`traceparent`), which nodes without this middleware ignore.
 *
 * @module
 */
import type { Middleware } from "@devts/node";
import {
  isPromise,
  isThenable,
  MAX_TRACE,
  reasonOf,
  type SpanDetails,
  TRACER,
  type Tracer,
} from "@devts/node/internal";

/** The module `@opentelemetry/api`, as far as {@linkcode telemetry} uses it. */
export interface TelemetryApi {
  /** The context without a span. */
  readonly ROOT_CONTEXT: object;
  /** The contexts of running code. */
  readonly context: {
    /** Returns the current context. */
    active(): object;
    /** Runs a function in a context. */
    with<T>(context: object, run: () => T): T;
  };
  /** Writes contexts to headers, and reads them. */
  readonly propagation: {
    /** Writes a context to headers. */
    inject(
      context: object,
      headers: Map<string, string>,
      setter: {
        set(headers: Map<string, string>, name: string, value: string): void;
      },
    ): void;
    /** Returns a context with what the headers contain. */
    extract(
      context: object,
      headers: ReadonlyMap<string, string>,
      getter: {
        get(
          headers: ReadonlyMap<string, string>,
          name: string,
        ): string | undefined;
        keys(headers: ReadonlyMap<string, string>): string[];
      },
    ): object;
  };
  /** Makes spans. */
  readonly trace: {
    /** Returns the source of spans for a library. */
    getTracer(library: string): {
      /** Starts a span. */
      startSpan(
        name: string,
        options?: {
          kind: number;
          attributes: TelemetryAttributes;
          links?: {
            context: { traceId: string; spanId: string; traceFlags: number };
          }[];
        },
        context?: object,
      ): TelemetrySpan;
    };
    /** Returns a context with a span. */
    setSpan(context: object, span: TelemetrySpan): object;
    /** Returns the ids of the span in a context. */
    getSpanContext?(
      context: object,
    ): { traceId: string; spanId: string; traceFlags: number } | undefined;
  };
  /** Makes a source of metrics that records nothing. */
  createNoopMeter(): object;
  /** Makes metrics. */
  readonly metrics: {
    /** Returns the source of metrics for a library. */
    getMeter(library: string): {
      /** Makes a histogram. */
      createHistogram(
        name: string,
        options?: {
          description: string;
          unit: string;
          advice: { explicitBucketBoundaries: number[] };
        },
      ): TelemetryHistogram;
    };
  };
}

/** Attributes of a span or of a value. */
export type TelemetryAttributes = Record<string, string>;

/** A span of OpenTelemetry. */
export interface TelemetrySpan {
  /** Sets an attribute. */
  setAttribute(name: string, value: string): unknown;
  /** Returns the ids of the span. */
  spanContext(): { readonly traceId: string };
  /** Sets the result. */
  setStatus(status: { code: number; message: string }): unknown;
  /** Adds an event with the type, message and stack of an error. */
  recordException?(exception: Error | string): unknown;
  /** Ends the span. */
  end(): void;
}

/** A histogram of OpenTelemetry. */
export interface TelemetryHistogram {
  /** Adds a value. */
  record(value: number, attributes?: TelemetryAttributes): void;
}

// Values of the enumerations `SpanKind` and `SpanStatusCode`.
const CLIENT = 2;
const PRODUCER = 3;
const CONSUMER = 4;
const ERROR = 2;

/** Id of all spans as long as no SDK has started. */
const NO_TRACE = "0".repeat(32);
/** Maximum number of pairs of operation and event name with a series of their own. */
const MAX_SERIES = 200;
/** Maximum length of a header. Longer ones, such as large baggage, could make an event fail. */
const MAX_HEADER = 1_024;
/** Limits of the buckets that the semantic conventions recommend, in seconds. */
const BUCKETS = [
  ...[0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25],
  ...[0.5, 0.75, 1, 2.5, 5, 7.5, 10],
];

const SETTER = {
  set(headers: Map<string, string>, name: string, value: string): void {
    if (value.length <= MAX_HEADER) headers.set(name, value);
  },
};
const GETTER = {
  get: (headers: ReadonlyMap<string, string>, name: string) =>
    headers.get(name),
  keys: (headers: ReadonlyMap<string, string>) => [...headers.keys()],
};

/**
 * Makes middleware that records a span for each sent event and each call of a handler, also for
 * requests and deliveries. Spans of handlers belong to the trace of the sender, on all nodes
 * with this middleware. So do those of the methods of objects, the handlers of jobs, and the steps of workflows.
 * A span that fails records the exception. The middleware also records two histograms: `messaging.client.operation.duration`
 * and `messaging.process.duration`.
 *
 * Deno exports both if the environment variable `OTEL_DENO` is `true`. In Node.js and Bun,
 * start an SDK of OpenTelemetry before this call. Otherwise the middleware is empty, and events
 * cost as much as without it.
 *
 * @example
 * ```ts
 * import * as api from "@opentelemetry/api";
 * import { createNode } from "@devts/devts";
 * import { telemetry } from "@devts/devts/telemetry";
 *
 * await using node = createNode({ cluster: "demo", middleware: [telemetry(api)] });
 * ```
 *
 * @param api The module `@opentelemetry/api`.
 */
export function telemetry(api: TelemetryApi): Middleware {
  const tracer = api.trace.getTracer("@devts/devts");
  const meter = api.metrics.getMeter("@devts/devts");
  const isOff = tracer.startSpan("off").spanContext().traceId === NO_TRACE &&
    meter.constructor === api.createNoopMeter().constructor;
  if (isOff) return {};
  const sending = histogram(
    "messaging.client.operation.duration",
    "Time until an event is sent, a request answered or a delivery acknowledged.",
  );
  const handling = histogram(
    "messaging.process.duration",
    "Time that a handler takes.",
  );
  const series = new Map<string, TelemetryAttributes>();

  function histogram(name: string, description: string): TelemetryHistogram {
    const advice = { explicitBucketBoundaries: BUCKETS };
    return meter.createHistogram(name, { description, unit: "s", advice });
  }

  /** Returns the attributes of a series. Names beyond the limit share one. */
  function seriesOf(operation: string, name: string): TelemetryAttributes {
    const key = `${operation} ${name}`;
    let attributes = series.get(key);
    if (attributes !== undefined) return attributes;
    attributes = {
      "messaging.system": "devts",
      "messaging.operation.name": operation,
    };
    if (series.size >= MAX_SERIES) return attributes;
    attributes["messaging.destination.name"] = name;
    series.set(key, attributes);
    return attributes;
  }

  /** Runs a function within a span that ends with it, or with the promise that it returns. */
  function measure<T>(
    span: TelemetrySpan,
    context: object,
    durations: TelemetryHistogram,
    attributes: TelemetryAttributes,
    run: () => T,
    thrownIn?: SpanDetails<T>["thrownIn"],
  ): T {
    const start = performance.now();
    function end(labels = attributes): void {
      durations.record((performance.now() - start) / 1_000, labels);
      span.end();
    }
    function fail(error: unknown): void {
      const [type, message] = error instanceof Error
        ? [error.name, error.message]
        : ["_OTHER", reasonOf(error)];
      span.recordException?.(error instanceof Error ? error : message);
      span.setAttribute("error.type", type);
      span.setStatus({ code: ERROR, message });
      end({ ...attributes, "error.type": type });
    }
    function settle(result: Awaited<T>): void {
      const thrown = thrownIn?.(result);
      if (thrown) fail(thrown.error);
      else end();
    }
    try {
      const result = api.context.with(context, () => promised(run()));
      // The compiler cannot see that a generic value is what `await` returns, or a promise of that.
      const outcome = result as Awaited<T> | Promise<Awaited<T>>;
      if (isPromise<Awaited<T>>(outcome)) outcome.then(settle, fail);
      else settle(outcome);
      return result;
    } catch (error) {
      fail(error);
      throw error;
    }
  }

  const features: Tracer = {
    start(operation, name, work) {
      const parent = api.context.active();
      const span = tracer.startSpan(`${operation} ${name}`, {
        kind: operation === "call" ? CLIENT : PRODUCER,
        attributes: attributesOf(operation, name),
      }, parent);
      const context = api.trace.setSpan(parent, span);
      return measure(span, context, sending, seriesOf(operation, name), work);
    },
    inject() {
      const headers = new Map<string, string>();
      api.propagation.inject(api.context.active(), headers, SETTER);
      return joined(headers);
    },
    within: (trace, work) => api.context.with(contextIn(split(trace)), work),
    resume(trace, name, work, id, step, details = {}) {
      const { consumer } = details;
      const more = {
        ...id !== undefined && { "messaging.message.id": id },
        ...step !== undefined && { "devts.step": step },
        ...consumer && {
          "messaging.destination.name": consumer.topic,
          "messaging.consumer.group.name": consumer.name,
        },
      };
      const title = step === undefined ? undefined : `step ${step}`;
      return handle(name, split(trace), more, work, title, details);
    },
  };

  /** Returns the context in some headers. The current one may be that in which the application opened the connection. */
  function contextIn(headers: ReadonlyMap<string, string>): object {
    return api.propagation.extract(api.ROOT_CONTEXT, headers, GETTER);
  }

  /** Runs a handler in a span whose parent is in the headers. */
  function handle<T>(
    name: string,
    headers: ReadonlyMap<string, string>,
    more: TelemetryAttributes,
    run: () => T,
    title = `process ${name}`,
    { links, thrownIn }: SpanDetails<T> = {},
  ): T {
    const parent = contextIn(headers);
    const span = tracer.startSpan(title, {
      kind: CONSUMER,
      attributes: { ...attributesOf("process", name), ...more },
      ...links && {
        links: [...new Set(links)].flatMap((trace) => {
          const context = api.trace.getSpanContext?.(contextIn(split(trace)));
          return context ? [{ context }] : [];
        }),
      },
    }, parent);
    const context = api.trace.setSpan(parent, span);
    const labels = seriesOf("process", name);
    return measure(span, context, handling, labels, run, thrownIn);
  }

  const middleware: Middleware = {
    send({ kind, name, to, headers }, next) {
      const parent = api.context.active();
      const span = tracer.startSpan(`${kind} ${name}`, {
        kind: PRODUCER,
        attributes: {
          ...attributesOf(kind, name),
          ...to !== null && { "devts.to": to },
        },
      }, parent);
      const context = api.trace.setSpan(parent, span);
      api.propagation.inject(context, headers, SETTER);
      return measure(span, context, sending, seriesOf(kind, name), next);
    },
    handle: ({ name, context: { from, headers, delivery } }, next) =>
      handle(name, headers, {
        "devts.from": from,
        ...delivery !== undefined && { "messaging.message.id": delivery },
      }, next),
  };
  return Object.assign(middleware, { [TRACER]: features });
}

/** Turns a thenable, such as a query of an ORM, into a promise. Each call of its own `then` may run it again. */
function promised<T>(result: T): T {
  if (!isThenable(result) || isPromise(result)) return result;
  // Callers only await a thenable.
  return Promise.resolve(result) as T;
}

function attributesOf(operation: string, name: string): TelemetryAttributes {
  return {
    "messaging.system": "devts",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation === "process" ? "process" : "send",
    "messaging.destination.name": name,
  };
}

/** Returns the headers that {@linkcode joined} has written. */
function split(trace: string | undefined): ReadonlyMap<string, string> {
  return new Map(new URLSearchParams(trace));
}

/** Returns headers as a query string, which jobs store. It leaves out those that do not fit, the longest first. */
function joined(headers: ReadonlyMap<string, string>): string | undefined {
  const pairs = Array.from(headers, (pair) => `${new URLSearchParams([pair])}`)
    .sort((a, b) => a.length - b.length);
  while (pairs.join("&").length > MAX_TRACE) pairs.pop();
  return pairs.join("&") || undefined;
}
