/**
 * An ordered, reliable, two-way stream of bytes, such as a `Deno.Conn`.
 *
 * - **Concurrency.** {@linkcode frame} has at most one pending `read` and one pending
 *   `write`.
 * - **End.** Closing the stream settles a pending `read` or `write`, which may reject.
 */
export interface ByteStream {
  /**
   * Reads at least one byte into `buffer`. Resolves to the number of bytes, or to `null`
   * at the end.
   */
  read(buffer: Uint8Array): Promise<number | null>;
  /**
   * Writes at least one of the bytes. Resolves to the number of bytes. They do not change
   * before it settles.
   */
  write(bytes: Uint8Array): Promise<number>;
  /**
   * Closes the stream. Without a reason, it first delivers what was written. With a
   * reason, it closes at once. If the first call takes longer than 5 s, it is called
   * again, with a reason. Exceptions are ignored.
   */
  close(reason?: Error): void | Promise<void>;
}
