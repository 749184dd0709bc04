/**
 * Results that the queue has not stored yet: a call is under way, or the queue has no owner. Other nodes
 * keep them. If the worker is lost, the next one asks them for the result, and processes the job only if none
 * has it.
 */
import type { Scope } from "@devts/node";
import { internalsOf, wasPaused } from "@devts/node/internal";
import type { Storage } from "@devts/node/storage";
import { KeptResults } from "./kept_results.ts";
import {
  type Outcome,
  type Result,
  sizeOfOutcome,
  type Task,
} from "../messages.ts";

/** All results of a worker that the queue lacks, up to the length of a message. */
interface Shared {
  readonly worker: string;
  readonly results: readonly Result[];
}

/** The events of {@linkcode OpenResults}. */
export interface ResultEvents {
  results(shared: Shared): void;
  result(job: Pick<Task, "id" | "added">): Result | null;
  /** Returns the results that a node keeps. */
  kept(): readonly Shared[];
}

/** Time for the answers of other nodes, in ms. One that hangs leaves the cluster earlier. */
const ASK_TIMEOUT = 10_000;
/** Time until other nodes know the handlers of a node that has joined, in ms. */
const ANNOUNCED_AFTER = 500;
/** Time after which results that the queue has not stored are sent to other nodes, in ms. */
const SHARE_AFTER = 20;
/** Time for which other nodes keep results after the queue has everything, in ms. */
const FORGET_AFTER = 1_000;

/** Bytes by which a result of the maximum length exceeds it with its id. */
const MARGIN = 1_000;

function lengthOf(results: readonly Result[]): number {
  return results.reduce(
    (sum, { result, notes }) => sum + result.length + (notes?.length ?? 0),
    0,
  );
}

/** Keeps the results of workers on other nodes. */
export class OpenResults {
  readonly #scope: Scope<ResultEvents>;
  readonly #maxLength: number;
  readonly #kept: KeptResults;
  /** Functions that return the results of the workers of this node. */
  readonly #own = new Set<() => readonly Result[]>();
  #isListening = false;

  /** `maxLength` is that of all results in a message, in bytes. */
  constructor(
    scope: Scope<ResultEvents>,
    maxLength: number,
    storage?: Storage,
  ) {
    this.#scope = scope;
    this.#kept = new KeptResults(scope, storage);
    this.#maxLength = maxLength;
  }

  /** Keeps the results of others from now on. */
  listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    this.#scope.on("results", ({ worker, results }, { from }) => {
      if (this.#trusts(from)) this.#kept.set(worker, results);
    });
    this.#scope.on("result", async (job) => {
      await this.#kept.opened;
      return this.#of(job) ?? null;
    });
    this.#scope.on("kept", () => {
      let left = this.#maxLength;
      const shared = this.#kept.all();
      return shared.map(([worker, results]) => ({ worker, results }))
        .filter(({ results }) => (left -= lengthOf(results)) >= 0);
    });
  }

  /** Gets the results that other nodes keep, as this one may have been away. */
  catchUp(): void {
    const { clock } = this.#scope;
    const ask = (): void => void this.#getKept().catch(() => {});
    ask();
    let cancel: (() => void) | null = null;
    this.#scope.onSystem("join", () => {
      cancel ??= clock.after(ANNOUNCED_AFTER, () => {
        cancel = null;
        ask();
      });
    });
    this.#scope.defer(() => cancel?.());
  }

  async #getKept(): Promise<void> {
    for await (const { data, from } of this.#scope.requestMany("kept")) {
      if (!this.#trusts(from)) continue;
      for (const { worker, results } of data) this.#kept.add(worker, results);
    }
  }

  /** Resolves to the result of a job if any node has it. */
  async find({ id, added }: Task): Promise<Result | undefined> {
    const { clock } = this.#scope;
    await this.#kept.opened;
    const options = { timeout: ASK_TIMEOUT };
    for (;;) {
      const own = this.#of({ id, added });
      if (own) return own;
      const asked = clock.now();
      const answers = this.#scope.requestMany("result", { id, added }, options);
      for await (const { data, from } of answers) {
        if (data && this.#trusts(from)) return data;
      }
      // If this node was paused, the answers may still wait to be read.
      if (!wasPaused(clock.now() - asked, ASK_TIMEOUT)) return undefined;
    }
  }

  /** Returns false for a guest: it may report the results of its jobs to the queue, but stores none. */
  #trusts(node: string): boolean {
    return node === this.#scope.id || !internalsOf(this.#scope).isGuest(node);
  }

  #of(job: Pick<Task, "id" | "added">): Result | undefined {
    return this.#kept.find(job) ??
      [...this.#own].flatMap((results) => results())
        .find(({ id, added }) => id === job.id && added === job.added);
  }

  /** Prepares to share the results of a worker. `open` returns the outcomes that the queue lacks. */
  shareOf(worker: string, open: () => readonly Outcome[]): ResultShare {
    const results = (): readonly Result[] => {
      let left = this.#maxLength;
      return open().filter((outcome) => "result" in outcome)
        // Other nodes do not keep what a handler has published, and would report its result without that.
        .filter(({ items }) => !items)
        .filter((result) => (left -= sizeOfOutcome(result)) >= -MARGIN);
    };
    this.#own.add(results);
    return new ResultShare(this.#scope.clock, results, {
      send: (results) => {
        this.#kept.set(worker, results);
        this.#scope.emit("results", { worker, results }).catch(() => {});
      },
      close: () => this.#own.delete(results),
    });
  }
}

/** Functions of a {@linkcode ResultShare}. */
interface ShareContext {
  readonly send: (results: readonly Result[]) => void;
  readonly close: () => void;
}

/** Sends the results of a worker to others until the queue has them. */
export class ResultShare {
  readonly #clock: Scope["clock"];
  readonly #open: () => readonly Result[];
  readonly #context: ShareContext;
  /** The last job whose result others keep, or an empty text. */
  #last = "";
  /** `true` if the queue has not answered for a while. */
  #isSlow = false;
  /** `true` if further results are sent in the next turn of the event loop. */
  #isDue = false;
  #cancel = (): void => {};

  constructor(
    clock: Scope["clock"],
    open: () => readonly Result[],
    context: ShareContext,
  ) {
    this.#clock = clock;
    this.#open = open;
    this.#context = context;
  }

  /** Waits for an answer of the queue, which the worker calls now. */
  start(): void {
    this.#plan(SHARE_AFTER, true);
  }

  /** Notes that a result has to wait for the next call. It is sent at once if it was expensive, or the queue slow. */
  wait(isExpensive: boolean): void {
    if (this.#isDue || !isExpensive && !this.#isSlow) return;
    this.#update();
    // Further jobs that finish in this turn of the event loop share a message.
    this.#isDue = true;
    this.#clock.soon(() => {
      this.#isDue = false;
      this.#update();
    });
  }

  /** Ends the wait, as the queue has everything. */
  stop(): void {
    if (this.#last !== "") this.#plan(FORGET_AFTER, false);
    else this.#cancel();
  }

  /** Ends with the worker. Other nodes keep only what the queue lacks. */
  close(): void {
    if (this.#open().length === 0) this.#update();
    this.#context.close();
    this.#last = "";
    this.#cancel();
  }

  #plan(delay: number, isSlow: boolean): void {
    this.#cancel();
    this.#isSlow = false;
    this.#cancel = this.#clock.after(delay, () => {
      this.#isSlow = isSlow;
      this.#update();
    });
  }

  #update(): void {
    const results = this.#open();
    const last = results.at(-1)?.id ?? "";
    if (last === this.#last) return;
    this.#last = last;
    this.#context.send(results);
  }
}
