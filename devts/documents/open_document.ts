/**
 * A document that has clients on this server. It relays updates between them and the document's owner.
 *
 * A client's update is stored and broadcast only after it was applied to this server's copy, so a
 * malformed one reaches nobody else. While the copy loads, messages wait in the inbox. Accepted updates
 * wait in the outbox until they are committed. Both outlive the client that sent them.
 */
import type { Scope } from "@devts/node";
import { isSameBytes } from "@devts/node/internal";
import { ObjectError, type Objects } from "@devts/node/objects";
import { pause } from "@devts/routing/clock";
import { mergeUpdates } from "yjs";
import { Audience } from "./audience.ts";
import { type Client, type ClientListener, CloseCode } from "./client.ts";
import { Content } from "./content.ts";
import type { Document, DocumentEvent } from "./document.ts";
import { DeletedError, DocumentLog } from "./log.ts";
import {
  decodeMessage,
  encodeMessage,
  isHocuspocus,
  type Message,
} from "./messages.ts";
import type { Refusal, Reports } from "./reports.ts";
import { tombstoneOf } from "./tombstone.ts";
import { buildDoc } from "./updates.ts";

/** Interval of the periodic checks, in ms. */
const TICK = 1_000;
/** Time for which a document stays open after its last client has left, in ms. */
const LINGER = 10_000;
/** The same while it has updates that are not committed, in ms. */
const LINGER_UNCOMMITTED = 300_000;
/** Pause before a failed call of the owner is retried, in ms. */
const RETRY = 1_000;
/** Memory of a queued message beyond its bytes. */
const OVERHEAD = 256;
/** Maximum number of updates that wait for their dependencies. Further ones are dropped. */
const MAX_PARKED = 64;
/** Number of ticks for which such an update is retried. */
const PARKED_TICKS = 10;
/** Maximum number of updates that are merged for one commit. Merging takes quadratic time. */
const MAX_BATCH = 200;

/** Dependencies of an {@linkcode OpenDocument}. */
export interface OpenDocumentContext {
  readonly name: string;
  readonly scope: Pick<Scope, "clock" | "hold">;
  readonly documents: Objects<Document>;
  readonly reports: Reports;
  /** Maximum size of the document, and of its queues, in bytes. */
  readonly maxSize: number;
  /** Is called once, when the document has closed. */
  closed(): void;
}

/** An update whose dependencies are missing. */
interface Parked {
  readonly update: Uint8Array;
  /** `null` if it is from the owner. */
  readonly sender: Client | null;
  readonly ticksLeft: number;
}

/** A document with clients on this server. */
export class OpenDocument implements ClientListener {
  readonly #context: OpenDocumentContext;
  readonly #audience: Audience;
  readonly #log: DocumentLog;
  readonly #watch: Disposable;
  readonly #closing = new AbortController();
  /** `null` while it loads. */
  #content: Content | null = null;
  /** The ids in the tombstone of its name. */
  #deleted: ReadonlySet<number> = new Set();
  /** Work that waits for the content, and the bytes that it holds. */
  readonly #inbox: { readonly run: () => void; readonly length: number }[] = [];
  readonly #outbox: Uint8Array[] = [];
  readonly #parked: Parked[] = [];
  /** Memory of the inbox and the outbox, in bytes. */
  #queued = 0;
  #reading: Promise<void> = Promise.resolve();
  /** Time without a client, in ms. */
  #unused = 0;

  constructor(context: OpenDocumentContext) {
    this.#context = context;
    const { name, documents, reports, scope } = context;
    const owner = documents.get(name);
    this.#log = new DocumentLog(owner);
    this.#audience = new Audience({
      clock: scope.clock,
      publish: (update) => owner.present(update),
      dropped: () => reports.dropPresence(name),
    });
    this.#watch = documents.watch(name, {
      start: () => {
        this.#read(() => this.#load());
        // Idle clients renew their presence only every 15 s.
        owner.ask().catch(() => {});
      },
      event: (event) => this.#onEvent(event),
    });
    this.#tick();
  }

  /** Number of clients. */
  get size(): number {
    return this.#audience.clients.size;
  }

  /** Serves a client. */
  add(client: Client): void {
    this.#unused = 0;
    this.#audience.clients.add(client);
    client.listen(this);
  }

  /** Disconnects all clients. They keep their edits, and send them again if they reconnect. */
  close(code: number, reason: string): void {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    this.#context.closed();
    this.#watch[Symbol.dispose]();
    for (const client of this.#audience.clients) client.close(code, reason);
    this.#content?.[Symbol.dispose]();
    this.#content = null;
  }

  // -- Clients --

  opened(client: Client): void {
    this.#whenLoaded(0, () => {
      this.#requestUpdates(client);
      this.#audience.sendPresence(client);
    });
  }

  received(client: Client, bytes: Uint8Array | null): void {
    if (bytes === null) return this.#refuse(client, "malformed");
    const { maxSize } = this.#context;
    if (bytes.length > maxSize) return this.#refuse(client, "tooLarge");
    if (this.#queued > maxSize) {
      return client.close(CloseCode.tryAgain, "too many edits are uncommitted");
    }
    const message = decodeMessage(bytes);
    if (typeof message === "object") {
      client.isRecognized = true;
      this.#whenLoaded(bytes.length, () => this.#handle(client, message));
    } else if (!client.isRecognized && isHocuspocus(bytes)) {
      this.#refuse(client, "hocuspocus");
    } else if (message === "malformed") this.#refuse(client, "malformed");
  }

  left(client: Client): void {
    this.#audience.remove(client);
  }

  #handle(client: Client, message: Message): void {
    if (client.isRefused) return;
    if (message.type === "query") return this.#audience.sendPresence(client);
    const { type, content } = message;
    if (type === "step1") return this.#sync(client, content);
    if (type === "presence") {
      const isValid = this.#audience.applyPresence(content, client);
      if (!isValid) this.#refuse(client, "malformed");
      return;
    }
    // Its step 1 and its presence are lost if the application awaits something before `connect`.
    if (type === "step2" && !client.isSynced) {
      this.#sync(client);
      client.send(encodeMessage({ type: "query" }));
    }
    if (client.isReadOnly) {
      if (type === "update") this.#context.reports.counts.droppedUpdates++;
    } else if (!this.#apply(content, client) && type === "update") {
      // A client has all that its own edits depend on.
      this.#requestUpdates(client);
    }
  }

  /** Sends a client the updates that it lacks; without its state vector, the whole document. */
  #sync(client: Client, stateVector?: Uint8Array): void {
    client.isSynced = true;
    try {
      const content = this.#content?.since(stateVector);
      if (content) client.send(encodeMessage({ type: "step2", content }));
    } catch {
      this.#refuse(client, "malformed");
    }
  }

  #requestUpdates(client: Client): void {
    const content = this.#content?.stateVector;
    if (content) client.send(encodeMessage({ type: "step1", content }));
  }

  #refuse(client: Client, refusal: Refusal): void {
    const { name, reports } = this.#context;
    reports.refuse(name, client, refusal);
  }

  // -- The content --

  #whenLoaded(length: number, run: () => void): void {
    if (this.#content) return run();
    this.#inbox.push({ run, length });
    this.#queued += length + OVERHEAD;
  }

  /** Applies, broadcasts and stores an update. Returns `false` if it has to wait for its dependencies. */
  #apply(
    update: Uint8Array,
    sender: Client | null,
    ticksLeft = PARKED_TICKS,
  ): boolean {
    const content = this.#content;
    if (!content || sender?.isRefused) return true;
    const result = sender
      ? content.applyUntrusted(update, this.#deleted)
      : content.applyStored(update);
    if (typeof result === "string") {
      if (sender) {
        this.#refuse(sender, result === "corrupting" ? "malformed" : result);
      }
      if (result === "corrupting") {
        this.#content = null;
        this.#read(() => this.#load());
      }
      return true;
    }
    const { change, cleanups, isComplete } = result;
    if (change) {
      const skipped = isSameBytes(change, update) ? sender : null;
      this.#audience.broadcast({ type: "update", content: change }, skipped);
      if (sender) this.#store(change);
    }
    for (const cleanup of cleanups) {
      this.#audience.broadcast({ type: "update", content: cleanup });
      this.#store(cleanup);
    }
    if (!isComplete) this.#park({ update, sender, ticksLeft });
    return isComplete;
  }

  #park(parked: Parked): void {
    const { maxSize, reports } = this.#context;
    const length = this.#parked
      .reduce((sum, { update }) => sum + update.length, parked.update.length);
    const hasRoom = this.#parked.length < MAX_PARKED && length <= maxSize / 32;
    if (hasRoom && parked.ticksLeft > 0) this.#parked.push(parked);
    else reports.counts.droppedUpdates++;
  }

  async #tick(): Promise<void> {
    const { signal } = this.#closing;
    for (;;) {
      await pause(this.#context.scope.clock, TICK, signal);
      if (signal.aborted) return;
      if (this.#content) {
        this.#audience.check(TICK, (client) => this.#requestUpdates(client));
        for (const { update, sender, ticksLeft } of this.#parked.splice(0)) {
          this.#whenLoaded(
            update.length,
            () => this.#apply(update, sender, ticksLeft - 1),
          );
        }
      }
      this.#unused = this.size === 0 ? this.#unused + TICK : 0;
      const isBusy = this.#outbox.length > 0 ||
        this.#inbox.some(({ length }) => length > 0);
      if (this.#unused <= (isBusy ? LINGER_UNCOMMITTED : LINGER)) continue;
      if (isBusy) this.#fail(new Error("its owner has not answered for 5 min"));
      else this.close(CloseCode.tryAgain, "the document is unused");
    }
  }

  // -- The owner --

  #onEvent(event: DocumentEvent): void {
    if (event.kind === "update") {
      const { update, generation } = event;
      try {
        this.#log.observe(generation);
      } catch (error) {
        return this.#fail(error);
      }
      this.#whenLoaded(update.length, () => this.#apply(update, null));
    } else if (event.kind === "long") this.#read(() => this.#loadNew());
    else if (event.kind === "ask") this.#audience.publishAll();
    else if (event.kind === "deleted") this.#fail(new DeletedError());
    else this.#audience.applyPresence(event.update, null);
  }

  /** Runs one read after the other. */
  #read(read: () => Promise<void>): void {
    this.#reading = this.#reading.then(() => this.#retry(read));
    // Edits may wait in the inbox.
    this.#context.scope.hold(this.#reading);
  }

  /** Reads the whole log: at the start, after a failover, and to replace a corrupt copy. */
  async #load(): Promise<void> {
    const { name, documents, maxSize, reports } = this.#context;
    // Clients may have built on the updates in the outbox, so a new copy must have them.
    const uncommitted = [...this.#outbox];
    const before = this.#content;
    const updates = await this.#log.readAll();
    // After the log, as a deletion writes it first.
    this.#deleted = new Set(
      await documents.get(tombstoneOf(name)).deletedWriters(),
    );
    // If the copy became corrupt meanwhile, another load follows.
    if (this.#closing.signal.aborted || this.#content !== before) return;
    if (!before) updates.push(...uncommitted);
    const { doc, pending, skipped } = buildDoc(updates);
    if (skipped > 0) {
      reports.warn(
        name,
        "skipped malformed stored updates",
        `${skipped} in all`,
      );
    }
    const size = updates.reduce((sum, { length }) => sum + length, 0);
    const loaded = new Content(doc, size, maxSize);
    if (before) this.#reconcile(before, loaded);
    else this.#adopt(loaded);
    for (const update of pending) {
      this.#park({ update, sender: null, ticksLeft: PARKED_TICKS });
    }
  }

  /** Exchanges the updates that were missed on either side during a failover. */
  #reconcile(own: Content, stored: Content): void {
    this.#apply(stored.since(own.stateVector), null);
    const missing = this.#content?.missingIn(stored);
    if (missing) this.#store(missing);
    stored[Symbol.dispose]();
  }

  #adopt(content: Content): void {
    this.#content = content;
    // Clients that were in sync with a corrupt copy may lack what was stored since.
    const synced = [...this.#audience.clients].filter((one) => one.isSynced);
    if (synced.length > 0) {
      const all = encodeMessage({ type: "update", content: content.since() });
      for (const client of synced) client.send(all);
    }
    for (const { run, length } of this.#inbox.splice(0)) {
      this.#queued -= length + OVERHEAD;
      this.#whenLoaded(length, run);
    }
  }

  async #loadNew(): Promise<void> {
    for (const update of await this.#log.readNew()) {
      this.#whenLoaded(update.length, () => this.#apply(update, null));
    }
  }

  /** Queues an update. One commit is in flight at a time, and the next one takes all that wait. */
  #store(update: Uint8Array): void {
    this.#queued += update.length + OVERHEAD;
    if (this.#outbox.push(update) > 1) return;
    this.#context.scope.hold(this.#retry(async () => {
      while (this.#outbox.length > 0 && !this.#closing.signal.aborted) {
        const batch = this.#outbox.slice(0, MAX_BATCH);
        await this.#log.append(mergeUpdates(batch));
        for (const { length } of this.#outbox.splice(0, batch.length)) {
          this.#queued -= length + OVERHEAD;
        }
      }
    }));
  }

  /** Retries idempotent calls of the owner during an outage. Any other error closes the document. */
  async #retry(work: () => Promise<void>): Promise<void> {
    const { name, reports, scope } = this.#context;
    const { signal } = this.#closing;
    while (!signal.aborted) {
      try {
        return await work();
      } catch (error) {
        const isTransient = error instanceof ObjectError &&
          (error.reason === "timeout" || error.reason === "full");
        if (!isTransient) return this.#fail(error);
        reports.warn(name, "retrying a call of its owner", error.message);
        await pause(scope.clock, RETRY, signal);
      }
    }
  }

  #fail(error: unknown): void {
    if (this.#closing.signal.aborted) return;
    if (error instanceof DeletedError) {
      return this.close(CloseCode.deleted, "the document was deleted");
    }
    const { name, reports } = this.#context;
    reports.counts.droppedUpdates += this.#outbox.length;
    reports.warn(
      name,
      "closed it, and its clients must send their uncommitted edits again",
      error instanceof Error ? error.message : String(error),
    );
    this.close(CloseCode.tryAgain, "the document is unavailable");
  }
}
