/** Backups without real files, for the simulations in other folders. */
export { MemoryFile } from "./_memory_file.ts";
export { backupWith } from "./backup.ts";
export { restoreWith } from "./restore.ts";
