/**
 * A script often ends with `process.exit(0)`, and leaves its node open. That is no crash, so ids must keep ageing until
 * its next run: see `../objects/placement/uptime.ts`. Only a storage that can commit while its process exits can tell.
 */
import type { StoredTable } from "./types.ts";

/** The open tables that their previous process still had open when it exited with code 0. */
export const AFTER_CLEAN_EXIT: WeakSet<StoredTable> = new WeakSet();
