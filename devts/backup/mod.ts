/**
 * Backs up the data of a whole cluster into one file, and restores it. The same file moves the data between one
 * server, several servers and PostgreSQL. The commands `devts backup`, `devts restore` and `devts unfreeze` call
 * these functions.
 *
 * @module
 */
export { backup } from "./backup.ts";
export { unfreeze } from "./freeze.ts";
export { restore } from "./restore.ts";
export type * from "./types.ts";
