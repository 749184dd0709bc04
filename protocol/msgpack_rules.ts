import type { Judge } from "./data.ts";

/**
 * Returns the reason for which MessagePack cannot encode a scalar, or `null`. The scan
 * before decoding has the same rules.
 */
export const judge: Judge = function judge(value): string | null {
  if (typeof value !== "bigint" || fits(value)) return null;
  return "a bigint must fit into 64 bits";
};

function fits(value: bigint): boolean {
  return value >= -(2n ** 63n) && value < 2n ** 64n;
}

/** Minimum length of a source whose `buffer` is remembered, in bytes: it may have many views. */
const LARGE_SOURCE = 4_096;
const EMPTY = new Uint8Array(0);
/** The large source of the last view, and where its bytes are. */
let known: Uint8Array = EMPTY;
let buffer: ArrayBufferLike = EMPTY.buffer;
let offset = 0;

/** Returns a view that is a plain `Uint8Array`, even if the source is of a subclass. */
export function view(
  source: Uint8Array,
  start: number,
  end: number,
): Uint8Array {
  if (source !== known) {
    if (source.length < LARGE_SOURCE) {
      return new Uint8Array(
        source.buffer,
        source.byteOffset + start,
        end - start,
      );
    }
    // Without this, a third of the time of each view would go into reading `buffer`.
    remember(source);
    queueMicrotask(forget);
  }
  return new Uint8Array(buffer, offset + start, end - start);
}

function remember(source: Uint8Array): void {
  known = source;
  buffer = source.buffer;
  offset = source.byteOffset;
}

/** Releases the source, as it may take much memory. */
function forget(): void {
  remember(EMPTY);
}
