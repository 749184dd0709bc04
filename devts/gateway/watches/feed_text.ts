/** Text that waits for one reader. Long pieces are not joined, as that would copy them for each of their readers. */

/** Length at which a part is full, in characters. A slow reader of a long message thus shows that it makes progress. */
const PART = 2 ** 16;

/** Text that is first appended to, and then taken in parts. */
export class FeedText {
  /** Number of characters, including those that were taken. */
  length = 0;
  readonly #pieces: string[] = [];
  /** The position of the next part. */
  #piece = 0;
  #offset = 0;

  /** `true` if no part is left. */
  get isTaken(): boolean {
    return this.#piece >= this.#pieces.length;
  }

  append(piece: string): void {
    this.length += piece.length;
    this.#pieces.push(piece);
  }

  /** Returns the next part, which is empty at the end. */
  take(): string {
    let part = "";
    while (part.length < PART && !this.isTaken) {
      const piece = this.#pieces[this.#piece] ?? "";
      let end = this.#offset + PART - part.length;
      // Each part is encoded by itself, so it must not end within a surrogate pair.
      if ((piece.codePointAt(end - 1) ?? 0) > 0xFFFF) end++;
      part += piece.slice(this.#offset, end);
      this.#offset = end < piece.length ? end : 0;
      if (this.#offset === 0) this.#piece++;
    }
    return part;
  }
}
