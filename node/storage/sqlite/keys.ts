/** Compares and checks the keys of a SQLite table, which are UTF-8 bytes. */
import { Buffer } from "node:buffer";
import { checkKey } from "./checksums.ts";
import { Damage } from "./errors.ts";

/** Precedes all other keys. */
export const START: Uint8Array = new Uint8Array(0);
/** Follows all keys, as UTF-8 has no byte 255. */
export const END: Uint8Array = Uint8Array.of(255);
export const DISORDER = "its rows are not in order";

/** Returns the checked key of a row beside a gap. */
export function keyOf(row?: Record<string, unknown>): Uint8Array | undefined {
  const key = row && bytesOf(row.key);
  if (key) checkKey(key, row?.keySum);
  return key;
}

export function bytesOf(cell: unknown): Uint8Array {
  if (cell instanceof Uint8Array) return cell;
  throw new Damage("a row is not bytes");
}

/** No key is between a key and the same one with a zero at its end. */
export function successorOf(key: Uint8Array): Uint8Array {
  return followedBy(key, 0);
}

export function followedBy(key: Uint8Array, byte: number): Uint8Array {
  // It comes from a pool. Passing a new short array to SQLite costs more than a search.
  const longer = Buffer.allocUnsafe(key.length + 1);
  longer.set(key);
  longer[key.length] = byte;
  return longer;
}

export function compare(one: Uint8Array, other: Uint8Array): number {
  const length = Math.min(one.length, other.length);
  for (let i = 0; i < length; i++) {
    const order = (one[i] ?? 0) - (other[i] ?? 0);
    if (order !== 0) return order;
  }
  return one.length - other.length;
}
