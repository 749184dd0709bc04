/** Searches for routes, and the payloads that wait for them, within limits. */
import { NodeMap } from "../common/node_map.ts";
import { noop } from "../common/timers.ts";
import type { Resequencer } from "./resequencer.ts";
import type { Stamp } from "./stamp.ts";
import type { NodeId } from "../types.ts";

/** Maximum number of searches at a time. Further ones with payloads wait. */
const MAX_SEARCHES = 8;
/** Maximum number of payloads in the queue of one recipient. */
const MAX_QUEUE = 256;
/** Maximum size of the payloads in all queues of a router, in bytes. */
const MAX_BYTES = 4 * 1024 * 1024;

/** A payload that waits for a route. */
interface WaitingPayload {
  readonly stamp: Stamp;
  readonly payload: Uint8Array;
}

/** A search for a route to a node. */
export interface Search {
  readonly queue: WaitingPayload[];
  /** `false` while other searches come first. */
  isRunning: boolean;
  /** Cancels the timer that the owner has set for it. */
  cancel: () => void;
}

/** The router that sends the packets of searches. */
export interface SearchesOwner {
  /** Starts a search. It runs until the owner calls {@linkcode Searches.end}. */
  startSearch(to: NodeId, search: Search): void;
}

/** Keeps the searches of a router, and starts them in turn, the oldest first. */
export class Searches {
  readonly #resequencer: Resequencer;
  readonly #owner: SearchesOwner;
  readonly #all = new NodeMap<Search>();
  #running = 0;
  /** Size of all queued payloads, in bytes. */
  #bytes = 0;

  constructor(resequencer: Resequencer, owner: SearchesOwner) {
    this.#resequencer = resequencer;
    this.#owner = owner;
  }

  get(to: NodeId): Search | undefined {
    return this.#all.get(to);
  }

  /** Queues a payload, and searches for its recipient. Returns false if there is no room. */
  enqueue(to: NodeId, payload: Uint8Array): boolean {
    const queue = this.#all.get(to)?.queue ?? [];
    if (queue.length >= MAX_QUEUE) return false;
    if (this.#bytes + payload.length > MAX_BYTES) return false;
    this.#bytes += payload.length;
    queue.push({ stamp: this.#resequencer.nextStamp(to, "data"), payload });
    this.#add(to, queue);
    return true;
  }

  /** Searches for a route that no payload waits for, unless the search would have to wait. */
  tryStart(to: NodeId): void {
    if (this.#running < MAX_SEARCHES) this.#add(to, []);
  }

  /** Ends the search for a node, if there is one. Returns the payloads that waited. */
  end(to: NodeId): readonly WaitingPayload[] {
    const search = this.#all.get(to);
    if (search === undefined) return [];
    search.cancel();
    this.#all.delete(to);
    for (const { payload } of search.queue) this.#bytes -= payload.length;
    if (search.isRunning) this.#running--;
    this.#startWaiting();
    return search.queue;
  }

  close(): void {
    for (const { cancel } of this.#all.values()) cancel();
    this.#all.clear();
  }

  #add(to: NodeId, queue: WaitingPayload[]): void {
    if (this.#all.has(to)) return;
    this.#all.set(to, { queue, isRunning: false, cancel: noop });
    this.#startWaiting();
  }

  #startWaiting(): void {
    for (const [to, search] of this.#all) {
      if (this.#running >= MAX_SEARCHES) return;
      if (search.isRunning) continue;
      search.isRunning = true;
      this.#running++;
      this.#owner.startSearch(to, search);
    }
  }
}
