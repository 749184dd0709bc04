/** One end of a stream of bytes through the relay: order, flow control and its end. It does no I/O. */
import { Condition } from "@devts/node/internal";
import type { ByteStream } from "@devts/transport";
import { Chunks } from "./chunks.ts";
import { bodyOf, numberIn, type Segment } from "./segments.ts";

/** Number of bytes that one end may send ahead of the reader at the other. It bounds the table, too. */
export const WINDOW = 524_288;
/** Number of bytes after which a reader grants new credit. */
const CREDIT_STEP = WINDOW / 4;
const NOTHING = new Uint8Array(0);

/** Identifies a stream at one end. */
export interface StreamId {
  /** The inbox of the other end. */
  readonly peer: string;
  readonly number: number;
  readonly isDialer: boolean;
}

/** The table of streams, as one of them uses it. */
export interface StreamOwner {
  /** The stream has segments to send, or has ended. */
  changed(stream: RelayStream): void;
  /** The stream has broken, as segments were lost or broke a rule. */
  damaged(): void;
}

/** A stream is opening, open, or closed. After `break`, its user still has to close it. */
export class RelayStream implements ByteStream {
  readonly id: StreamId;
  readonly #owner: StreamOwner;
  readonly #changed = new Condition(new AbortController().signal);
  #outgoing: Pick<Segment, "kind" | "body">[] = [];
  #incoming = new Chunks();
  /** Numbers of the next segments. */
  #nextOut = 0;
  #nextIn = 0;
  /** Number of bytes that this end may still send, and that it has read since its last credit. */
  #credit = WINDOW;
  #consumed = 0;
  #isAccepted = false;
  #isKnownToPeer: boolean;
  /** `true` once all bytes of the other end have arrived. */
  #hasEnded = false;
  #isClosed = false;
  #error: Error | null = null;

  /** Opens a stream to a port, or without one, accepts the stream whose `open` has arrived. */
  constructor(id: StreamId, owner: StreamOwner, port?: number) {
    this.id = id;
    this.#owner = owner;
    this.#isKnownToPeer = port === undefined;
    if (port !== undefined) this.#send("open", bodyOf(port));
    else {
      this.#isAccepted = true;
      this.#nextIn = 1;
      this.#send("accept");
    }
  }

  /** `true` if it will neither send nor receive anything after the next `drain`. */
  get isOver(): boolean {
    return this.#isClosed || this.#error !== null;
  }

  /** Resolves once the other end has accepted the stream. Rejects if it breaks first. */
  async opened(): Promise<void> {
    await this.#changed.until(() => this.#isAccepted || this.isOver);
    if (!this.#isAccepted) throw this.#failure;
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    await this.#changed.until(() =>
      this.#incoming.size > 0 || this.#hasEnded || this.isOver
    );
    if (this.#incoming.size === 0) {
      if (this.#hasEnded) return null;
      throw this.#failure;
    }
    const length = this.#incoming.moveTo(buffer);
    this.#consumed += length;
    if (this.#consumed >= CREDIT_STEP && !this.#hasEnded && !this.isOver) {
      this.#send("credit", bodyOf(this.#consumed));
      this.#consumed = 0;
    }
    return length;
  }

  async write(bytes: Uint8Array): Promise<number> {
    await this.#changed.until(() => this.#credit > 0 || this.isOver);
    if (this.isOver) throw this.#failure;
    const length = Math.min(bytes.length, this.#credit);
    this.#credit -= length;
    // `slice` of a Buffer would not copy.
    if (length > 0) {
      this.#send("data", new Uint8Array(bytes.subarray(0, length)));
    }
    return length;
  }

  close(reason?: Error): void {
    this.#incoming = new Chunks();
    if (reason) return this.break(reason);
    if (this.isOver) return;
    this.#isClosed = true;
    this.#send("end");
    this.#changed.notify();
  }

  /** Ends the stream at once, and tells the other end. Bytes that have arrived can still be read. */
  break(reason: Error): void {
    if (this.isOver) return;
    this.#abandon(reason);
    if (this.#isKnownToPeer) this.#send("reset");
  }

  /** Returns true if all segments before this one have arrived. */
  isNext({ kind, n }: Segment): boolean {
    return kind !== "reset" && n === this.#nextIn;
  }

  /** Handles a segment of the other end. */
  receive({ kind, n, body }: Segment): void {
    if (this.isOver) return;
    if (kind === "reset") {
      const why = this.#isAccepted
        ? "the other end has closed it"
        : "nobody listens there";
      return this.#abandon(new Error(why));
    }
    const ahead = (n - this.#nextIn) | 0;
    // A statement that was repeated may have stored it twice.
    if (ahead < 0) return;
    if (ahead > 0) return this.#damage("the database has lost a part of it");
    this.#nextIn = (n + 1) >>> 0;
    if (!this.#apply(kind, body)) this.#damage(`it has a misplaced "${kind}"`);
    this.#changed.notify();
  }

  /** Removes and returns the segments to send. */
  drain(): Segment[] {
    const { number: stream, isDialer: isFromDialer } = this.id;
    this.#isKnownToPeer = true;
    return this.#outgoing.splice(0).map(({ kind, body }) => {
      const n = this.#nextOut;
      this.#nextOut = (n + 1) >>> 0;
      return { kind, body, stream, isFromDialer, n };
    });
  }

  /** Returns false if the segment breaks a rule. */
  #apply(kind: Segment["kind"], body: Uint8Array): boolean {
    if (!this.#isAccepted) return this.#isAccepted = kind === "accept";
    if (this.#hasEnded) return false;
    if (kind === "end") return this.#hasEnded = true;
    if (kind === "credit") return (this.#credit += numberIn(body)) <= WINDOW;
    const held = this.#incoming.size + this.#consumed + body.length;
    if (kind !== "data" || held > WINDOW) return false;
    this.#incoming.push(body);
    return true;
  }

  get #failure(): Error {
    return this.#error ?? new Error("this end has closed it");
  }

  #damage(why: string): void {
    this.#owner.damaged();
    this.break(new Error(why));
  }

  #abandon(reason: Error): void {
    this.#error = reason;
    this.#outgoing = [];
    this.#owner.changed(this);
    this.#changed.notify();
  }

  #send(kind: Segment["kind"], body: Uint8Array = NOTHING): void {
    this.#outgoing.push({ kind, body });
    this.#owner.changed(this);
  }
}
