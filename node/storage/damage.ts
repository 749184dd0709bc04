import { StorageError } from "./types.ts";

/** Returns true if an error concerns damaged rows, so that other rows may still work. */
export function isDamage(error: unknown): boolean {
  return error instanceof StorageError && error.reason === "malformed";
}
