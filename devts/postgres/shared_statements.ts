/**
 * Lets the features of a node share statements, so that their number does not grow with that of the features. The
 * calls that come while one is under way leave together, in one statement.
 */
import type { Instance } from "@devts/node/internal";
import type { Clock } from "@devts/routing";
import type { Call } from "./call.ts";
import { codeOf, failureOf } from "./failures.ts";
import { anything, array } from "./results.ts";
import { sharedShortcut } from "./shortcuts.ts";

/** Maximum number of statements under way. The other connections are left to heartbeats, locks and large calls. */
const MAX_RUNNING = 2;
/** Time for which calls wait for a statement that is under way, in ms. It may wait for a lock. */
const MAX_WAIT = 50;
/** Maximum number of calls in a statement. */
const MAX_CALLS = 64;
/** The SQLSTATEs of `lock_timeout` and `statement_timeout`. */
const TIMEOUTS: readonly string[] = ["55P03", "57014"];

/** The dependencies of {@linkcode SharedStatements}. */
export interface SharingContext {
  readonly instance: Instance;
  readonly clock: Clock;
  /** Makes the first attempt of a call, in a statement of its own. */
  send<T>(call: Call<T>): Promise<T>;
}

interface Waiting {
  readonly call: Call<unknown>;
  readonly order: string;
  throwIfLost(): void;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** The calls that wait for a statement. Each feature bounds its own. */
export class SharedStatements {
  readonly #context: SharingContext;
  readonly #free = Array.from({ length: MAX_RUNNING }, (_, n) => `many ${n}`);
  #waiting = new Set<Waiting>();
  /** Set while the next statement is planned. It cancels a wait. */
  #cancel: (() => void) | null = null;

  constructor(context: SharingContext) {
    this.#context = context;
  }

  /** Makes the first attempt of a call that has an `order`. */
  async send<T>(call: Call<T>, order: string): Promise<T> {
    const { instance } = this.#context;
    const result = await new Promise((resolve, reject) => {
      this.#waiting.add({
        call: { ...call, shape: anything },
        order,
        throwIfLost: instance.watchLosses(),
        resolve,
        reject,
      });
      this.#plan();
    });
    return call.shape(result);
  }

  #plan(): void {
    const { clock } = this.#context;
    const { length } = this.#free;
    if (this.#waiting.size === 0 || length === 0 || this.#cancel) return;
    const start = (): void => {
      this.#cancel = null;
      const lane = this.#free.pop();
      if (lane) this.#run(this.#take(), lane);
      this.#plan();
    };
    if (length < MAX_RUNNING) this.#cancel = clock.after(MAX_WAIT, start);
    else {
      // The calls of this turn of the event loop leave together.
      this.#cancel = () => {};
      clock.soon(start);
    }
  }

  /** All statements take their locks in the same order, so two cannot deadlock. Long answers come last. */
  #take(): Waiting[] {
    const locking = new Map<string, Waiting>();
    const others: Waiting[] = [];
    for (const one of this.#waiting) {
      if (locking.size + others.length >= MAX_CALLS) break;
      if (locking.has(one.order)) continue;
      this.#waiting.delete(one);
      if (rejectIfLost(one)) continue;
      if (one.order === "") others.push(one);
      else locking.set(one.order, one);
    }
    return [...locking.values()].sort((a, b) => a.order < b.order ? -1 : 1)
      .concat(others);
  }

  async #run(some: readonly Waiting[], lane: string): Promise<void> {
    const [first, second] = some;
    if (second) await this.#sendTogether(some, lane);
    else if (first) await this.#sendAlone(first);
    this.#free.push(lane);
    this.#cancel?.();
    this.#cancel = null;
    this.#plan();
  }

  async #sendAlone(one: Waiting): Promise<void> {
    if (rejectIfLost(one)) return;
    await this.#context.send(one.call).then(one.resolve, one.reject);
  }

  async #sendTogether(some: readonly Waiting[], lane: string): Promise<void> {
    try {
      const results = await this.#context.send({
        op: "many",
        args: () => ({
          calls: some.map(({ call }) => [call.op, call.args(0)]),
        }),
        shortcut: () =>
          some.every(({ call }) => call.op === "write")
            ? sharedShortcut(some.map(({ call }) => call.shortcut?.()))
            : null,
        shape: array(anything),
        lane: some.some(({ call }) => call.lane) ? lane : undefined,
      });
      results.forEach((result, i) => some[i]?.resolve(result));
      if (results.length === 0) throw new SyntaxError("the answer is empty");
      // The database leaves out the last calls if the answer is long. They keep their place, or they could starve.
      const left = some.slice(results.length);
      if (left.length > 0) this.#waiting = new Set([...left, ...this.#waiting]);
    } catch (error) {
      // One call may be the cause, and each is idempotent.
      const isOwn = failureOf(error).kind === "statement" ||
        TIMEOUTS.includes(codeOf(error));
      for (const one of some) {
        if (isOwn) this.#sendAlone(one);
        else one.reject(error);
      }
    }
  }
}

/** Rejects a call that was made before a loss, and then returns true. */
function rejectIfLost({ throwIfLost, reject }: Waiting): boolean {
  try {
    throwIfLost();
    return false;
  } catch (error) {
    reject(error);
    return true;
  }
}
