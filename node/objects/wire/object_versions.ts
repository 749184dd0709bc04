/** The versions of the keys of objects. */
import type { Reader, Writer } from "../../wire/bytes.ts";

/** Position of a write: the epoch of its owner, and a number that rises with each write of it. */
export type Version = readonly [epoch: number, n: number];

/** The version of a key that was never written. */
export const NO_VERSION: Version = [0, 0];

/** Returns a number below 0 if `a` is the older version, and above 0 if `b` is. */
export function compareVersions(a: Version, b: Version): number {
  return a[0] - b[0] || a[1] - b[1];
}

/** Writes a version. */
export function writeVersion(writer: Writer, [epoch, n]: Version): void {
  writer.u48(epoch);
  writer.u48(n);
}

/** Reads a version. */
export function readVersion(reader: Reader): Version {
  return [reader.u48(), reader.u48()];
}
