/**
 * Hands the messages of a run to its waits, in the order of their arrival. `wait_queue.ts` chooses the wait.
 *
 * A wait that has lost a race stays open, as the function may use it again. If no other wait wants a message, such a
 * wait takes it, but only as its **keeper**: its promise stays pending, so no code has seen the message.
 *
 * ```text
 *             message              the function uses the promise
 *   open ◄──────────────► keeper ───────────────────────────────► resolved
 *          another wait
 *        takes the message
 * ```
 *
 * A keeper resolves before that use takes effect. So it behaves like a wait that has resolved earlier, also in a race.
 */
import TinyQueue from "tinyqueue";
import { arrivalOf, keptBy, type Message } from "../rows.ts";
import { type Call, messageNamesOf } from "./calls.ts";
import type { Inbox } from "../run/inbox.ts";
import { type Wait, type WaitOrder, WaitQueue } from "./wait_queue.ts";

/** The next message with a name, and the wait that gets it. */
export interface Offer extends Message {
  readonly reader: Wait;
  /** The wait that has it so far. Without one, it is in the inbox. */
  readonly keeper: Call | undefined;
}

export class Readers {
  readonly #inbox: Inbox;
  readonly #order: WaitOrder;
  /** The waits for each name. */
  readonly #queues = new Map<string, WaitQueue>();
  /** For each name, its keepers, the oldest message first. The messages in the inbox are newer. */
  readonly #keepers = new Map<string, Set<Call>>();
  /** The names whose offers must be looked up again. */
  readonly #changed = new Set<string>();
  /** The last offer of each name. */
  readonly #offers = new Map<string, Offer>();
  /** Also has offers that were replaced. */
  readonly #byArrival = new TinyQueue<Offer>(
    [],
    (a, b) => arrivalOf(a.row) < arrivalOf(b.row) ? -1 : 1,
  );

  constructor(inbox: Inbox, order: WaitOrder) {
    this.#order = order;
    this.#inbox = inbox;
  }

  /** Number of messages that keepers have. */
  get kept(): number {
    return this.#keepers.values().reduce((sum, { size }) => sum + size, 0);
  }

  add(wait: Wait): void {
    if (wait.isOver || wait.call.row?.order !== undefined) return;
    // A use raises the rank of a wait that has lost.
    wait.call.interest.onUse = () => this.add(wait);
    for (const name of messageNamesOf(wait.call)) {
      const queue = this.#queues.get(name) ?? new WaitQueue(this.#order);
      queue.add(wait);
      this.#queues.set(name, queue);
      this.#changed.add(name);
    }
  }

  /** Makes a wait the keeper of its message. `resolve` is called if the function uses it while it has that. */
  keep(call: Call, name: string, resolve: () => void): void {
    const keepers = this.#keepers.getOrInsertComputed(name, () => new Set())
      .add(call);
    call.interest.onUse = () => keepers.delete(call) && resolve();
  }

  /** Lets no present wait take a message any more. */
  clear(): void {
    this.#queues.clear();
  }

  /** Notes that a message with this name has arrived. */
  received(name: string): void {
    if (this.#queues.has(name)) this.#changed.add(name);
  }

  /** Returns the oldest message that a wait may take. */
  next(): Offer | null {
    for (const name of this.#changed) this.#renew(name);
    this.#changed.clear();
    for (let old; (old = this.#byArrival.pop());) {
      const { name } = old;
      if (this.#offers.get(name) !== old) continue;
      this.#offers.delete(name);
      const offer = this.#offerOf(name);
      if (offer?.row !== old.row) {
        this.#renew(name);
        continue;
      }
      this.#changed.add(name);
      return offer;
    }
    return null;
  }

  /** Notes that the reader of an offer takes it. */
  take({ name, reader, keeper }: Offer): void {
    reader.isOver = true;
    if (keeper) this.#keepers.get(name)?.delete(keeper);
  }

  #renew(name: string): void {
    const offer = this.#offerOf(name);
    if (!offer) return;
    this.#offers.set(name, offer);
    this.#byArrival.push(offer);
  }

  #offerOf(name: string): Offer | undefined {
    const reader = this.#readerOf(name);
    if (!reader) return;
    const { hasLost } = reader.call.interest;
    const [keeper] = hasLost ? [] : this.#keepers.get(name) ?? [];
    const message = keeper ? keptBy(keeper.row) : this.#inbox.next(name);
    return message && { ...message, reader, keeper };
  }

  #readerOf(name: string): Wait | undefined {
    const wait = this.#queues.get(name)?.first;
    if (!wait) this.#queues.delete(name);
    return wait;
  }
}
