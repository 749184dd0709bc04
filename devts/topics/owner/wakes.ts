/**
 * Decides which idle workers ask for messages. They do not poll, and a message wakes only one of each consumer,
 * which passes the wake on if work is left. If that one stays silent, all wake.
 */
import type { Clock } from "@devts/routing";
import type { Consumers } from "./consumers.ts";
import type { Group, Woken } from "./group.ts";

/** Time that a worker has to answer a wake, in ms. */
const PATIENCE = 500;
const NOBODY: readonly Woken[] = [];

/** The dependencies of {@linkcode Wakes}. */
export interface WakesContext {
  readonly consumers: Consumers;
  readonly clock: Pick<Clock, "now" | "after">;
  /** Aborts when the head ends. */
  readonly signal: AbortSignal;
  /** Is called if a worker has stayed silent. */
  onSilence(): void;
}

/** The wakes of one head. */
export class Wakes {
  readonly #context: WakesContext;
  /** The workers that were woken and have not called yet, with the time in ms. */
  readonly #woken = new Map<Group, readonly [worker: string, at: number]>();
  /** A new head does not know who waits. */
  #isAllDue = true;
  #cancelCheck: (() => void) | null = null;

  constructor(context: WakesContext) {
    this.#context = context;
    context.signal.addEventListener("abort", () => this.#cancelCheck?.());
  }

  /** Lets all workers wake next. */
  all(): void {
    this.#isAllDue = true;
  }

  /** Notes a call of a worker. */
  heard(group: Group, worker: string): void {
    if (this.#woken.get(group)?.[0] === worker) this.#woken.delete(group);
  }

  /** Returns the workers to wake now; `null` for all. */
  take(): readonly Woken[] | null {
    const { consumers, clock } = this.#context;
    if (this.#isAllDue) {
      this.#isAllDue = false;
      this.#woken.clear();
      for (const { group } of consumers.values()) group?.wakeAll();
      return null;
    }
    let all = NOBODY;
    for (const { group } of consumers.values()) {
      const woken = group && !this.#woken.has(group) && group.wakeOne();
      if (!woken) continue;
      this.#woken.set(group, [woken.worker, clock.now()]);
      all = [...all, woken];
    }
    this.#checkLater();
    return all;
  }

  #checkLater(): void {
    const { clock, signal, onSilence } = this.#context;
    const [first] = this.#woken.values();
    if (!first || this.#cancelCheck || signal.aborted) return;
    const time = Math.max(0, first[1] + PATIENCE - clock.now());
    this.#cancelCheck = clock.after(time, () => {
      this.#cancelCheck = null;
      const [oldest] = this.#woken.values();
      if (oldest !== first) return this.#checkLater();
      this.all();
      onSilence();
    });
  }
}
