/** What the parts of a long queue get from the queue and from its node. */
import type { ColdRows, KeyStore } from "@devts/node/objects/internal";
import type { JobTable, TableContext } from "../table.ts";

/** Parts of the node. */
export interface CacheContext extends TableContext {
  /** Resolves once timers and connections have had their turn. */
  readonly nextTurn: () => Promise<void>;
}

/** Parts of the queue. */
export interface CachedQueue {
  readonly store: KeyStore;
  readonly cold: ColdRows;
  readonly jobs: JobTable;
  readonly signal: AbortSignal;
  /** Acts on the jobs that have come into memory. */
  settle(): void;
  /** Returns the ids that the next alarm may look up. */
  scheduledIds(): readonly string[];
}
