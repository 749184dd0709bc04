import { QuicStream, type StreamSession } from "./quic_stream.ts";

/** Close code for an aborted session: data of this side may not have arrived. */
const ABORTED: Deno.QuicCloseInfo = { closeCode: 1, reason: "" };
const CLOSED: Deno.QuicCloseInfo = { closeCode: 0, reason: "" };

/** A QUIC connection. It closes with its last stream. */
export class QuicSession implements StreamSession {
  /** Resolves once either end has closed it. Never rejects. */
  readonly closed: Promise<void>;
  readonly #conn: Deno.QuicConn;
  readonly #streams = new Set<QuicStream>();
  /** Number of streams that are being opened. */
  #opening = 0;

  constructor(conn: Deno.QuicConn) {
    this.#conn = conn;
    // It rejects if the idle timeout closed the connection.
    this.closed = conn.closed.then(() => {}, () => {});
  }

  get alone(): boolean {
    return this.#streams.size + this.#opening === 1;
  }

  /** Returns true if a stream is in use, so that the session stays open for another one. */
  get inUse(): boolean {
    if (this.#opening > 0) return true;
    for (const stream of this.#streams) if (!stream.ending) return true;
    return false;
  }

  /**
   * Opens a stream. Rejects if the session is closed or the other end accepts no more
   * streams.
   */
  async open(): Promise<QuicStream> {
    this.#opening++;
    try {
      return this.adopt(await this.#conn.createBidirectionalStream());
    } finally {
      this.#opening--;
      this.#closeUnlessUsed();
    }
  }

  /** Adds a stream that the other end has opened. */
  adopt(opened: Deno.QuicBidirectionalStream): QuicStream {
    const stream = new QuicStream(this, opened);
    this.#streams.add(stream);
    return stream;
  }

  release(stream: QuicStream): void {
    this.#streams.delete(stream);
    this.#closeUnlessUsed();
  }

  abort(): void {
    this.#conn.close(ABORTED);
  }

  #closeUnlessUsed(): void {
    if (this.#streams.size + this.#opening === 0) this.#conn.close(CLOSED);
  }
}
