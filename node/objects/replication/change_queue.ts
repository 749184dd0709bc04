/**
 * The changes that leave an owner for the replicas. Those of a turn of the event loop travel
 * together, so each host stores and answers them at once, and most of their callers get replies in the
 * same moment. Until a majority has answered, further changes wait, for up to 10 ms. So the more changes
 * there are, the more share a message and a commit, and a single one waits for nothing.
 */
import type { Clock } from "@devts/routing";
import { isMajority } from "../../common/majority.ts";
import type { Answer, Replica, SentChange } from "../wire/replica.ts";

/** Maximum time for which changes wait until the hosts have answered, in ms. A commit of a busy host fits in it. */
const MAX_WAIT = 10;
/** Maximum length of the changes that travel together to a host, in bytes. */
const FULL = 65_536;

/** Handles the answer to a change. `asked` is a time before it was sent, in ms. */
export type AnswerHandler = (answer: Answer<true>, asked: number) => void;

/** The changes for a host that leave together. */
interface Batch {
  readonly changes: SentChange[];
  readonly handlers: AnswerHandler[];
  /** Length of the changes, in bytes. */
  size: number;
}

/** Changes that have left together. */
interface Round {
  /** Number of hosts that got them, and of those that have answered. */
  readonly hosts: number;
  answers: number;
  /** Are called once a majority has answered. */
  readonly callbacks: (() => void)[];
}

/** Gathers the changes of all partitions. */
export class ChangeQueue {
  readonly #clock: Clock;
  readonly #replicaOf: (host: string) => Replica;
  /** The changes that wait, by their hosts. */
  #batches = new Map<string, Batch>();
  /** The same for changes that replace all data. To store them takes longer, so no others wait for it. */
  readonly #replacements = new Map<string, Batch>();
  /** The last changes that have left. */
  #round: Round = { hosts: 0, answers: 0, callbacks: [] };
  /** `true` if the changes that wait leave at the end of this turn. */
  #isSoon = false;
  #cancelWait: (() => void) | null = null;
  /** The callbacks of {@linkcode afterWrites} in this turn. */
  readonly #callbacks: (() => void)[] = [];

  constructor(clock: Clock, replicaOf: (host: string) => Replica) {
    this.#clock = clock;
    this.#replicaOf = replicaOf;
  }

  /** Sends a change to a host, with others. */
  add(host: string, change: SentChange, handler: AnswerHandler): void {
    const isReplacement = change.from === null;
    const batches = isReplacement ? this.#replacements : this.#batches;
    let batch = batches.get(host);
    if (batch && batch.size + change.size > FULL) {
      this.#send(host, batch);
      batch = undefined;
    }
    if (!batch) {
      batch = { changes: [], handlers: [], size: 0 };
      batches.set(host, batch);
    }
    batch.changes.push(change);
    batch.handlers.push(handler);
    batch.size += change.size;
    if (isReplacement || isAnswered(this.#round)) this.#sendSoon();
    else {
      this.#cancelWait ??= this.#clock.after(MAX_WAIT, () => this.#sendAll());
    }
  }

  /** Calls back in a later turn, once the changes that have left by then are answered. */
  afterWrites(callback: () => void): void {
    if (this.#callbacks.push(callback) > 1) return;
    this.#clock.soon(() => {
      const { callbacks } = this.#round;
      for (const one of this.#callbacks.splice(0)) callbacks.push(one);
      if (isAnswered(this.#round)) callAll(callbacks);
    });
  }

  #sendSoon(): void {
    if (this.#isSoon) return;
    this.#isSoon = true;
    this.#clock.soon(() => {
      this.#isSoon = false;
      for (const [host, batch] of this.#replacements) this.#send(host, batch);
      this.#replacements.clear();
      if (isAnswered(this.#round)) this.#sendAll();
    });
  }

  #sendAll(): void {
    this.#cancelWait?.();
    this.#cancelWait = null;
    if (this.#batches.size === 0) return;
    const batches = this.#batches;
    this.#batches = new Map();
    const round: Round = { hosts: batches.size, answers: 0, callbacks: [] };
    this.#round = round;
    for (const [host, batch] of batches) {
      this.#send(host, batch).then(() => {
        round.answers++;
        if (isAnswered(round)) callAll(round.callbacks);
        const isNext = this.#round === round && isAnswered(round);
        if (isNext && this.#batches.size > 0) this.#sendSoon();
      });
    }
  }

  async #send(host: string, { changes, handlers }: Batch): Promise<void> {
    const asked = this.#clock.now();
    // If the disk cannot be read, the owner asks again.
    const answers = await this.#replicaOf(host).write(changes).catch(() =>
      null
    );
    for (const [i, handler] of handlers.entries()) {
      handler(answers?.[i] ?? null, asked);
    }
  }
}

/** Returns true if a majority of the hosts has answered. */
function isAnswered({ hosts, answers }: Round): boolean {
  return hosts === 0 || isMajority(answers, hosts);
}

function callAll(callbacks: (() => void)[]): void {
  for (const callback of callbacks.splice(0)) callback();
}
