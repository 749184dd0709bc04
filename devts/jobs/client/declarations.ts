/**
 * The owner of a queue may be a web server whose definition lacks the schedules. Such an owner follows the declarations
 * of the workers instead, so each worker offers its own.
 */
import type { Scope } from "@devts/node";
import { pause } from "@devts/routing/clock";
import { countFitting } from "../../work/fitting.ts";
import { OFFER_EVERY, sizeInMessage } from "../owner/schedule.ts";
import type { QueueClient } from "./queue_client.ts";

/** Offers the declared schedules of this node to the owner of their queue. */
export class Declarations {
  readonly #scope: Scope;
  readonly #client: QueueClient;
  readonly #maxLength: number;
  #isWanted = false;
  #offers = new AbortController();

  /** `maxLength` is the size of the schedules in a message, in bytes. */
  constructor(scope: Scope, client: QueueClient, maxLength: number) {
    this.#scope = scope;
    this.#client = client;
    this.#maxLength = maxLength;
    scope.defer(() => this.#offers.abort());
  }

  /** Starts or ends the offers, after this node has got a worker or the queue another owner. */
  update(isWanted = this.#isWanted): void {
    const { declared, hasWorked } = this.#client.schedules;
    this.#isWanted = isWanted;
    this.#offers.abort();
    if (!isWanted || !declared || !hasWorked) return;
    this.#offers = new AbortController();
    this.#repeat(this.#offers.signal);
  }

  async #repeat(signal: AbortSignal): Promise<void> {
    const { clock, draining } = this.#scope;
    while (!signal.aborted && !draining.aborted) {
      // The queue reports its outages, and the next offer makes up for this one.
      await this.#offer(signal).catch(() => {});
      await pause(clock, OFFER_EVERY, signal);
    }
  }

  async #offer(signal: AbortSignal): Promise<void> {
    const { declared, created: since } = this.#client.schedules;
    const queue = this.#client.until(signal);
    const rest = [...declared ?? []];
    const names = rest.map(([name]) => name);
    if (!await queue.offerSchedules(since)) return;
    while (rest.length > 0) {
      const count = countFitting(
        rest,
        this.#maxLength,
        ([, one]) => sizeInMessage(one),
      );
      await queue.declareSchedules(since, rest.splice(0, count), null);
    }
    await queue.declareSchedules(since, [], names);
  }
}
