/** Tells storages that end with their process from those that a user expects to last. */
import type { Storage } from "./types.ts";

/** The results of `memoryStorage()`. */
export const VOLATILE: WeakSet<Storage> = new WeakSet();
