/**
 * The open requests of this node, each with a deadline.
 *
 * Above a limit per node, requests are queued and sent in order as replies arrive. One timer
 * serves all deadlines. It is set for the earliest one and not moved when that request ends.
 */
import type { Clock, NodeId } from "@devts/routing";
import { IdMap } from "../common/id_map.ts";
import { type OpenCall, openCall } from "../common/watched_promise.ts";
import { RequestError } from "../errors.ts";
import type { LimitHits } from "../limits.ts";
import type { Service } from "../service.ts";

/** A node that gets requests, while there is a route to it. */
export interface RequestTarget {
  readonly id: string;
  /** Number of requests that await its reply. */
  waiting: number;
  /** Ids of the requests that are not sent yet, in order. */
  queue?: Set<number>;
}

/** A request that is sent after earlier ones to the same node have ended. */
export interface QueuedRequest {
  /** Length of its data, in bytes. */
  readonly size: number;
  /** Sends the request. Must not throw. */
  send(id: number): void;
}

/** A request without a reply so far. */
interface PendingRequest extends OpenCall<unknown> {
  readonly to: RequestTarget;
  readonly name: string;
  readonly deadline: number;
  /**
   * Ids of the requests in the same batch, which arrives completely or not at all, or `null` if
   * there is only this one.
   */
  batch: readonly number[] | null;
  readonly release: () => void;
  /** The request until it is sent, then `null`. */
  queued: QueuedRequest | null;
}

/** Options of {@linkcode Requests}. */
export interface RequestsOptions {
  readonly clock: Clock;
  /** Maximum number of open requests. */
  readonly limit: number;
  /** Maximum number of requests that await a reply of one node. Further ones are queued. */
  readonly perPeer: number;
  /** Maximum length of all queued data, in bytes. */
  readonly maxBytes: number;
  readonly limitHits: LimitHits;
  /** Rejects the promise of a reply. */
  fail(request: OpenCall<unknown>, error: unknown): void;
}

/** The open requests of a node. */
export class Requests implements Service {
  readonly #options: RequestsOptions;
  /** Names of requests that follow each other until the node closes. `busy` does not count them. */
  readonly endless = new Set<string>();
  readonly #pending = new IdMap<PendingRequest>();
  #wakeAt = Infinity;
  #cancel: () => void = nothing;
  /** Time in this turn of the event loop in ms, or -1 if it was not read yet. */
  #now = -1;
  /** Length of all queued data, in bytes. */
  #queuedBytes = 0;

  constructor(options: RequestsOptions) {
    this.#options = options;
  }

  /** Number of open requests. */
  get size(): number {
    return this.#pending.size;
  }

  /** Returns true if a request is open whose name has this prefix. */
  busy(prefix: string): boolean {
    return this.unfinishedNames(prefix).next().done !== true;
  }

  /** Visits the names of the requests that `busy` counts. */
  *unfinishedNames(prefix: string): Generator<string> {
    for (const [, { name }] of this.#pending.entries()) {
      if (name.startsWith(prefix) && !this.endless.has(name)) yield name;
    }
  }

  /** Returns true if another request to a node would be queued. */
  isFull({ waiting, queue }: RequestTarget): boolean {
    return waiting >= this.#options.perPeer || queue !== undefined;
  }

  /**
   * Opens a request. The caller sends it, unless it passes `queued`.
   *
   * @throws {RequestError} If the limit of open requests or of queued data is reached.
   */
  open(
    to: RequestTarget,
    name: string,
    timeout: number,
    signal?: AbortSignal,
    queued: QueuedRequest | null = null,
  ): {
    readonly id: number;
    readonly reply: Promise<unknown>;
  } {
    const { limit, maxBytes, limitHits } = this.#options;
    const bytes = this.#queuedBytes + (queued?.size ?? 0);
    if (this.#pending.size >= limit || bytes > maxBytes) {
      throw this.#limitError(to, name);
    }
    const id = this.#pending.nextId();
    const deadline = this.#time() + timeout;
    const release = signal === undefined ? nothing : this.#follow(signal, id);
    const { promise, resolve, reject } = openCall<unknown>();
    if (queued === null) to.waiting++;
    else {
      limitHits.requestsPerPeer++;
      this.#queuedBytes = bytes;
      to.queue ??= new Set();
      to.queue.add(id);
    }
    this.#pending.set(id, {
      to,
      name,
      deadline,
      batch: null,
      promise,
      resolve,
      reject,
      release,
      queued,
    });
    if (deadline < this.#wakeAt) this.#wakeBy(deadline);
    return { id, reply: promise };
  }

  /** Notes that requests have left in one batch, which arrives completely or not at all. */
  sentTogether(ids: readonly number[]): void {
    if (ids.length < 2) return;
    for (const id of ids) {
      const pending = this.#pending.get(id);
      if (pending) pending.batch = ids;
    }
  }

  /** Resolves a request. Returns false if no request with this id is open to that node. */
  resolve(id: number, from: string, value: unknown): boolean {
    const pending = this.#pending.get(id);
    if (pending?.to.id !== from) return false;
    this.#remove(id, pending);
    pending.resolve(value);
    return true;
  }

  /** Returns the name of an open request to that node, or `null`. */
  nameOf(id: number, from: string): string | null {
    const pending = this.#pending.get(id);
    return pending?.to.id === from ? pending.name : null;
  }

  /** Rejects a request. Returns false if no request with this id is open to that node. */
  reject(id: number, from: string, error: (name: string) => unknown): boolean {
    const pending = this.#pending.get(id);
    if (pending?.to.id !== from) return false;
    this.#fail(id, error(pending.name));
    return true;
  }

  /** Notes that a new turn of the event loop has begun, so that the time is read again. */
  turned(): void {
    this.#now = -1;
  }

  /** Removes a request that could not be sent. Its promise was never returned. */
  drop(id: number): void {
    this.#now = -1;
    const pending = this.#pending.get(id);
    if (pending) this.#remove(id, pending);
  }

  /** Rejects all requests to a node. */
  unreachable(node: NodeId, why: string): void {
    for (const [id, { to }] of this.#pending.entries()) {
      if (to.id === node) this.#rejectOne(id, why);
    }
  }

  /** Rejects the requests that a leaving node has not handled and will not handle. */
  refused(node: NodeId, except: ReadonlySet<number>): void {
    for (const [id, { to, name }] of this.#pending.entries()) {
      if (to.id === node && !except.has(id)) {
        this.#fail(id, leaving(name, node));
      }
    }
  }

  /**
   * Rejects the requests that were in the same batch as one of `ids`; with `to`, only those to
   * that node.
   */
  rejectLost(ids: readonly number[], why: string, to?: string): void {
    for (const id of ids) {
      const pending = this.#pending.get(id);
      if (!pending || pending.to.id !== (to ?? pending.to.id)) continue;
      for (const other of pending.batch ?? [id]) this.#rejectOne(other, why);
    }
  }

  #rejectOne(id: number, why: string): void {
    const pending = this.#pending.get(id);
    if (!pending) return;
    const { to, name, queued } = pending;
    const request = `Request "${name}" to node "${to.id}"`;
    this.#fail(
      id,
      queued === null
        ? new RequestError(
          "lost",
          `${request} got no reply: ${why}; it may have been handled`,
        )
        : new RequestError("unhandled", `${request} was not sent: ${why}`),
    );
  }

  /** Rejects all requests. */
  close(): void {
    for (const [id, { to, name }] of this.#pending.entries()) {
      this.#fail(
        id,
        new RequestError(
          "closed",
          `Request "${name}" to node "${to.id}" got no reply: this node was closed`,
        ),
      );
    }
    this.#cancel();
  }

  /** Rejects a request if a signal aborts. Returns a function that removes the listener. */
  #follow(signal: AbortSignal, id: number): () => void {
    const abort = (): void => this.#fail(id, signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    return () => signal.removeEventListener("abort", abort);
  }

  #fail(id: number, error: unknown): void {
    const pending = this.#pending.get(id);
    if (!pending) return;
    this.#remove(id, pending);
    this.#options.fail(pending, error);
  }

  #remove(id: number, pending: PendingRequest): void {
    const { to, queued, release } = pending;
    this.#pending.delete(id);
    release();
    if (queued !== null) {
      this.#unqueue(id, to, queued);
      return;
    }
    // Queued requests may be rejected in the same loop, and must not be sent before.
    if (to.waiting-- === this.#options.perPeer && to.queue !== undefined) {
      this.#sendQueuedSoon(to);
    }
  }

  // A separate method: a closure in `#remove` would cost memory in each call.
  #sendQueuedSoon(to: RequestTarget): void {
    queueMicrotask(() => this.#sendQueued(to));
  }

  #unqueue(id: number, to: RequestTarget, { size }: QueuedRequest): void {
    this.#queuedBytes -= size;
    to.queue?.delete(id);
    if (to.queue?.size === 0) delete to.queue;
  }

  /** Sends queued requests up to the limit per node. */
  #sendQueued(to: RequestTarget): void {
    for (const id of to.queue ?? []) {
      if (to.waiting >= this.#options.perPeer) return;
      const pending = this.#pending.get(id);
      if (!pending?.queued) continue;
      const { queued } = pending;
      pending.queued = null;
      this.#unqueue(id, to, queued);
      to.waiting++;
      queued.send(id);
    }
  }

  /** Makes the error for a program that requests faster than replies arrive. */
  #limitError({ id }: RequestTarget, name: string): RequestError {
    this.#options.limitHits.requests++;
    const { size } = this.#pending;
    return new RequestError(
      "limit",
      `Cannot request "${name}" of node "${id}": ${size} requests are open already, ` +
        `with ${this.#queuedBytes} bytes in the queue; ` +
        "await some of their replies, or raise limits.requests or limits.outboxTotal",
    );
  }

  /** Returns the time, which is read once per turn: deadlines need no higher precision. */
  #time(): number {
    if (this.#now < 0) this.#now = this.#options.clock.now();
    return this.#now;
  }

  #wakeBy(deadline: number): void {
    const { clock } = this.#options;
    this.#cancel();
    this.#wakeAt = deadline;
    this.#cancel = clock.after(
      Math.max(0, deadline - clock.now()),
      () => this.#expire(),
    );
  }

  #expire(): void {
    this.#wakeAt = Infinity;
    const now = this.#options.clock.now();
    let earliest = Infinity;
    for (
      const [id, { to, name, deadline, queued }] of this.#pending.entries()
    ) {
      if (deadline > now) {
        earliest = Math.min(earliest, deadline);
        continue;
      }
      this.#fail(
        id,
        new RequestError(
          "timeout",
          `Request "${name}" to node "${to.id}" ${
            queued === null ? "got no reply" : "was not sent"
          } before its timeout`,
        ),
      );
    }
    if (earliest < Infinity) this.#wakeBy(earliest);
  }
}

/** Makes the error of a request to a node that is leaving the cluster. */
export function leaving(name: string, node: NodeId): RequestError {
  return new RequestError(
    "unhandled",
    `Request "${name}" to node "${node}" was not handled: the node is leaving the cluster; send the request to another node`,
  );
}

function nothing(): void {}
