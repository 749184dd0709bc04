import { StorageError } from "./types.ts";

/** Returns true if an error concerns damaged rows, so that other rows may still work. */
export function isDamage(error: unknown): error is StorageError {
  return error instanceof StorageError && error.reason === "malformed";
}

/** For the error about a wrong checksum, the key of its row. The message lacks it, as a key can be a secret. */
export const DAMAGED_KEYS: WeakMap<Error, string> = new WeakMap();
