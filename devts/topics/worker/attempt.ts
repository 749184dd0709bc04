/** Calls the handler of a consumer with one message or a batch, and judges what it throws. */
import type { Scope } from "@devts/node";
import { callHandler, internalsOf, type Tracer } from "@devts/node/internal";
import { errorText, storable } from "../../work/attempts/error_text.ts";
import type { FailureLog } from "../../work/attempts/failure_log.ts";
import { retryAfter, verdictOf } from "../../work/attempts/retries.ts";
import type { TimedCall } from "../../work/attempts/timed_call.ts";
import type { AttemptEnd } from "../../work/attempts/metrics.ts";
import type { MessageEncoder } from "../client/encoder.ts";
import type { Failure, Task } from "../messages.ts";
import type { WorkerRules } from "../options.ts";
import { isFromSql } from "../sql_messages.ts";
import type {
  BatchContext,
  BatchHandler,
  MessageContext,
  MessageHandler,
} from "../types.ts";

/** Calls a handler with some messages. */
export type Invoke = (
  tasks: readonly Task[],
  call: TimedCall,
  isRepeated: boolean,
) => unknown;

/** What the handlers of a consumer need from their node. */
export interface AttemptContext {
  readonly scope: Pick<Scope, "logger" | "name">;
  readonly consumer: string;
  readonly encoder: MessageEncoder;
  readonly tracer: Tracer | null;
  readonly failureLog: FailureLog;
}

/** The context of a message. A literal with a getter would cost more than a short handler. */
class Context implements MessageContext {
  /** Makes `signal` an own property, which a spread copies, and still creates the signal only when it is read. */
  static readonly #SIGNAL: PropertyDescriptor = {
    enumerable: true,
    get(this: Context): AbortSignal {
      return this.#call.signal;
    },
  };

  declare readonly signal: AbortSignal;
  readonly position: number;
  readonly time: number;
  readonly key: string;
  readonly id: string;
  readonly attempt: number;
  readonly isRepeated: boolean;
  readonly #call: TimedCall;

  constructor(
    { position, time, attempts, record }: Task,
    call: TimedCall,
    isRepeated: boolean,
  ) {
    this.position = position;
    this.time = time;
    this.key = record.key;
    this.id = record.id;
    this.attempt = attempts + 1;
    this.isRepeated = isRepeated;
    this.#call = call;
    Object.defineProperty(this, "signal", Context.#SIGNAL);
  }
}

/** Returns the function that calls the handler of single messages. */
export function invokeOne<T>(
  { scope, consumer, encoder, tracer }: AttemptContext,
  handler: MessageHandler<T>,
): Invoke {
  const span = `${consumer} of ${scope.name}`;
  const details = { consumer: { topic: scope.name, name: consumer } };
  return ([task], call, isRepeated) => {
    if (!task) return;
    const { position, record } = task;
    const context = new Context(task, call, isRepeated);
    const value = encoder.decode<T>(record);
    if (!tracer) return callHandler(handler, value, context);
    const run = (): unknown => callHandler(handler, value, context);
    const trace = traceOf(task);
    const messageId = record.id || String(position);
    return tracer.resume(trace, span, run, messageId, undefined, details);
  };
}

/** Returns the function that calls the handler of batches. A span has one parent, so a batch continues the trace of its first message, and links to those of all. */
export function invokeBatch<T>(
  { scope, consumer, encoder, tracer }: AttemptContext,
  handler: BatchHandler<T>,
): Invoke {
  const span = `${consumer} of ${scope.name}`;
  return (tasks, call, isRepeated) => {
    const messages = tasks.map(({ position, time, attempts, record }) => ({
      position,
      time,
      key: record.key,
      id: record.id,
      attempt: attempts + 1,
      data: encoder.decode<T>(record),
    }));
    const context: BatchContext = {
      isRepeated,
      get signal() {
        return call.signal;
      },
    };
    const run = (): unknown => callHandler(handler, messages, context);
    if (!tracer) return run();
    const links = tasks.map(traceOf);
    return tracer.resume(links[0], span, run, undefined, undefined, {
      consumer: { topic: scope.name, name: consumer },
      links,
    });
  };
}

function traceOf({ record }: Task): string {
  return isFromSql(record) ? "" : record.trace;
}

/** Logs the error of an attempt, and returns what the owner learns of it. */
export function judge(
  { scope, consumer, failureLog }: AttemptContext,
  rules: WorkerRules,
  { position, attempts: before, record }: Task,
  thrown: unknown,
): readonly [Failure, AttemptEnd] {
  const verdict = verdictOf(thrown);
  const { attempts, delay } = retryAfter(rules, before, verdict);
  const text = errorText(thrown);
  const failure = { position, attempts, error: storable(text), delay };
  const title = `message ${position} of the consumer "${consumer}"`;
  if (verdict.retryIn !== undefined) {
    scope.logger.debug(`${title} was postponed by ${delay} ms`);
    return [failure, "postponed"];
  }
  const end = delay === null ? "failed" : "retried";
  const failed = delay === null ? "has failed: it " : "";
  failureLog.warn(
    end,
    `${title} ${failed}threw in attempt ${attempts}: ${text}`,
  );
  internalsOf(scope).reportFailure({
    error: thrown,
    kind: "message",
    id: record.id || String(position),
    name: consumer,
    attempt: attempts,
    isLast: delay === null,
  });
  return [failure, end];
}
