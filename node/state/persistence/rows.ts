/**
 * The format of stored rows. There is one row for each entry, and one about all others: it has
 * the clock and the list of replicas, to which entries refer by number.
 */
import { Reader, type Writer } from "../../wire/bytes.ts";
import { hashBytes, hashText } from "../../common/hash.ts";

/** Version of the format, unless some entries expire. */
export const FORMAT = 3;
/** Version of the format with entries that expire. Newer ones are rejected. */
export const EXPIRING_FORMAT = 4;
/** From this version on, rows end with a hash of their bytes and of the key. */
export const HASHED_FORMAT = 3;
/** Key of the row about all others. It is the first. */
export const ABOUT = "";
/** Prefix of the keys of entries. */
export const ENTRY = "e";
/** Flag: the entry is a deletion. */
export const IS_DELETE = 1;
/** Flag: a hash follows. Older rows have none. */
export const IS_HASHED = 2;
/** Flag: the time at which the entry expires is in front of the value. */
export const EXPIRES = 4;
/** Size of a hash, in bytes. */
export const HASH_SIZE = 4;

/** Ends a row with a hash of its bytes and of its key. */
export function addHash(writer: Writer, start: number, key: string): void {
  writer.u32(hashBytes(writer.bytes, start, writer.at, hashText(key)));
}

/** Returns true if a row that ends with a hash is as it was written. */
export function isIntact(row: Uint8Array, key: string): boolean {
  const end = row.length - HASH_SIZE;
  return end >= 0 &&
    new Reader(row, end).u32() === hashBytes(row, 0, end, hashText(key));
}
