/** Runs the durable calls that reach an object. Each is a transaction, and commits with its receipt and its answer. */
import { internalsOf } from "../../../behaviours/scope_internals.ts";
import { hasBrand } from "../../../common/brand.ts";
import { isPromise, isThenable } from "../../../common/callbacks.ts";
import { describeThrown, reasonOf } from "../../../errors.ts";
import type { Item } from "../../outbox/addresses.ts";
import { CallInbox, type CallInboxContext } from "../../outbox/call_inbox.ts";
import { CallLosses } from "../../outbox/call_losses.ts";
import { MovedError } from "../../replication/quorum.ts";
import {
  answerItem,
  argumentsOf,
  type CallScope,
  type DurableCall,
  isAsync,
  maxArguments,
  whyNotAsync,
} from "../../outbox/durable_calls.ts";
import type { Delivery, DeliveryResult } from "../../outbox/inbox.ts";
import { Origins } from "../../outbox/origins.ts";
import { bytesOf, type Encoder } from "../../wire/encoded_values.ts";
import { explainFrozen, type KeyStore } from "../store/key_store.ts";
import { UnreadableRowError } from "../store/row_versions.ts";
import type { ObjectCode } from "../object_code.ts";
import { reportFailure, type WarningContext } from "../warnings.ts";
import { errorOf } from "./method_errors.ts";
import {
  decodeResult,
  encodeError,
  encodeResult,
  isError,
} from "../replies.ts";

/** Maximum length of an error that a source shows, in characters. */
const MAX_WHY = 1_000;
/** Maximum number of failing calls whose attempts an object counts. Further ones are reported as first attempts. */
const MAX_FAILING = 1_000;
/** Room around a result in an answer and in the row of its step, in bytes. */
const ANSWER_ROOM = 49_152;

/** Stops the inbox at a call that must first be marked. No source sees it. */
const UNMARKED = "unmarked";

/** Says that a delivery continues once the changes of its object are committed. */
export const MARKED: unique symbol = Symbol("marked");

/** The object that durable calls run on. */
export interface Callee {
  readonly key: string;
  readonly title: string;
  readonly store: KeyStore;
  post(items: readonly Item[]): void;
}

type Methods = Pick<ObjectCode, "methodOf" | "apply" | "isBuiltIn">;

/** What durable calls need from the node of their object. */
export interface CalleeContext extends CallInboxContext, WarningContext {
  readonly scope: CallScope;
  readonly encoder: Encoder;
  /** Returns true once a handoff or a freeze waits for the objects. */
  isClosing(): boolean;
  /** Counts and logs that an item will never arrive. */
  dropped(message: string): void;
  /** Logs the error of a method. */
  failed(method: string, error: unknown): void;
}

/** The receiving end of the durable calls of one object in memory. */
export class CallReceiver {
  /** Identifies what the running call publishes. */
  origins: Origins | undefined;
  readonly #callee: Callee;
  readonly #code: Methods;
  readonly #context: CalleeContext;
  readonly #scope: CallScope;
  readonly #inbox: CallInbox;
  readonly #losses: CallLosses;
  /** Number of failures of each published call that is still retried. */
  #failures: Map<string, number> | null = null;

  constructor(callee: Callee, code: Methods, context: CalleeContext) {
    this.#code = code;
    this.#callee = callee;
    this.#context = context;
    this.#scope = context.scope;
    this.#inbox = new CallInbox(callee.store, context);
    this.#losses = new CallLosses(callee.store, context);
  }

  get #maxAnswer(): number {
    const max = maxArguments(this.#scope);
    return Math.max(max - ANSWER_ROOM, max >> 1);
  }

  receive(delivery: Delivery<DurableCall>): DeliveryResult | typeof MARKED {
    // Built-in classes run no code of the application here, or count their losses themselves.
    if (!this.#code.isBuiltIn && this.#losses.suspects(delivery)) {
      return this.#receiveSuspects(delivery);
    }
    return this.#inbox.receive(delivery, (call, id) => this.#accept(call, id));
  }

  /** Runs the leading calls that this owner has marked, and marks the next ones. */
  #receiveSuspects(
    delivery: Delivery<DurableCall>,
  ): DeliveryResult | typeof MARKED {
    const losses = this.#losses;
    const result = this.#inbox.receive(
      delivery,
      (call, id) => losses.unmark(id) ? this.#accept(call, id) : UNMARKED,
    );
    // A refusal leaves calls that have not run.
    for (const [id] of delivery.entries) losses.unmark(id);
    const next = delivery.entries[result.count ?? 0];
    if (result.why !== UNMARKED || !next) return result;
    // A handoff would leave the mark, and count as a crash.
    if (this.#context.isClosing()) throw new MovedError();
    const [id, { method }] = next;
    const why = (count: number): string =>
      `${method}() of ${this.#callee.title} may crash its servers: ${count} in a row were lost while it ran, so it pauses`;
    const pause = losses.mark(id, delivery, (count, time) => {
      const seconds = Math.ceil(time / 1_000);
      if (count > 1) this.#context.warn(`${why(count)} for ${seconds} s`);
    });
    return pause ? { ...result, why: why(pause.losses), pause } : MARKED;
  }

  /** Returns `null` if a call is over, and otherwise why its source must send it again. */
  #accept(call: DurableCall, id: string): string | null {
    const callee = this.#callee;
    const { method: name, replyTo } = call;
    if (name === "" && replyTo) {
      // The call itself came first, and so did its answer, unless that is lost.
      callee.post([answerItem(this.#scope, replyTo, { kind: "lost" })]);
      return null;
    }
    const method = this.#code.methodOf(name);
    if (typeof method !== "function") {
      return `${callee.title} has no method ${name}() on its server; deploy it there`;
    }
    if (isAsync(method)) return whyNotAsync(name, callee.title);
    this.origins = new Origins(call.origin ?? id);
    try {
      callee.store.undo.transaction(() => this.#run(method, call));
      this.#failures?.delete(id);
      return null;
    } catch (thrown) {
      explainFrozen(thrown);
      return this.#failed(call, id, errorOf(thrown, name));
    } finally {
      this.origins = undefined;
    }
  }

  #run(method: unknown, call: DurableCall): void {
    const { method: name, trace, replyTo } = call;
    const { Class, encoder } = this.#context;
    const scope = this.#scope;
    const args = argumentsOf(scope.codec, call);
    const apply = (): unknown => this.#code.apply(method, args);
    const { tracer } = internalsOf(scope).node;
    const value = tracer && trace
      ? tracer.resume(
        trace,
        `${Class.name}.${name}`,
        apply,
        undefined,
        undefined,
        { key: this.#callee.key },
      )
      : apply();
    const hasPromised = isThenable(value);
    if (hasPromised) this.#promised(name, value);
    if (!replyTo) return;
    const max = this.#maxAnswer;
    const reply = hasPromised
      ? encodeError(
        new TypeError(
          `${
            whyNotAsync(name, this.#callee.title)
          }. This call has started nonetheless, and its changes stay`,
        ),
      )
      : encodeResult(encoder, value, max, name, Class);
    // It throws the error, which undoes the call.
    if (!hasPromised && isError(reply)) decodeResult(encoder, reply);
    const answer = { kind: "reply", bytes: bytesOf(reply) } as const;
    this.#callee.post([answerItem(scope, replyTo, answer)]);
  }

  /** Accepts a call that goes on. To undo and retry it would repeat what follows its promise. */
  #promised(name: string, value: PromiseLike<unknown>): void {
    const { warn, failed } = this.#context;
    const title = `${name}() of ${this.#callee.title}`;
    warn(
      `${title} has returned a promise to a durable call. Only its changes until then are sure to commit; do the rest with this.publish()`,
    );
    if (!isPromise(value)) return;
    value.catch((error) => {
      failed(title, error);
      reportFailure(this.#context, this.#callee.key, {
        error,
        method: name,
        attempt: 1,
        isLast: true,
      });
    });
  }

  /** Reports the error of a published call, which has no caller that could see it. */
  #report(id: string, method: string, error: unknown, isLast: boolean): void {
    const failures = this.#failures ??= new Map<string, number>();
    const attempt = (failures.get(id) ?? 0) + 1;
    failures.delete(id);
    if (!isLast && failures.size < MAX_FAILING) failures.set(id, attempt);
    if (error instanceof Error && hasBrand(error, "RetryLater")) return;
    reportFailure(this.#context, this.#callee.key, {
      error,
      method,
      attempt,
      isLast,
    });
  }

  #failed(
    { method, replyTo }: DurableCall,
    id: string,
    error: unknown,
  ): string | null {
    const { failed, dropped } = this.#context;
    const title = `${method}() of ${this.#callee.title}`;
    const isPermanent = error instanceof Error &&
      hasBrand(error, "PermanentError");
    // A workflow would take an unreadable row for a refusal by the method, and compensate.
    const mustWait = error instanceof UnreadableRowError;
    if (!replyTo || mustWait) this.#report(id, method, error, isPermanent);
    if (!replyTo && isPermanent) {
      dropped(
        `a durable call of ${title} is dropped: ${describeThrown(error)}`,
      );
      return null;
    }
    failed(title, error);
    const why = reasonOf(error).slice(0, MAX_WHY).toWellFormed();
    if (!replyTo || mustWait) return `${title} threw: ${why}`;
    const whole = bytesOf(encodeError(error));
    const bytes = whole.length <= this.#maxAnswer
      ? whole
      : bytesOf(encodeError(new Error(why)));
    this.#callee.post([
      answerItem(this.#scope, replyTo, { kind: "reply", bytes }),
    ]);
    return null;
  }
}
