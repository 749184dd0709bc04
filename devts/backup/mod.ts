/**
 * One backup for a whole cluster: its objects, jobs, sessions and documents. The same file moves them between one
 * server, several servers and PostgreSQL. The commands `devts backup`, `devts restore` and `devts unfreeze` call
 * these functions.
 *
 * @module
 */
export { backup } from "./backup.ts";
export { unfreeze } from "./freeze.ts";
export { restore } from "./restore.ts";
export type * from "./types.ts";
