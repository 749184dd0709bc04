/** Values that an object of a built-in class keeps out of memory. */
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { MovedError, OutageError } from "../../replication/quorum.ts";
import type { Store } from "./key_store.ts";

/** Name of the only row of a segment. */
export const SEGMENT_ROW = "segment";
/** Pause before an access is retried in an outage, in ms. */
const RETRY = 50;

/**
 * The segments of an object. Each is another key of its partition, so it has the same replicas and the same fence.
 * The class needs a single partition, and should be `SCANNED`. Methods wait during an outage, and reject with a
 * `MovedError` once the object has ended.
 */
export interface Segments {
  /** Resolves to `null` if there is no such segment. */
  get(key: string): Promise<Uint8Array | null>;
  /** Resolves once the segment is committed. It replaces what an earlier owner has left under this key. */
  put(key: string, bytes: Uint8Array): Promise<void>;
  delete(key: string): Promise<void>;
}

/** The dependencies of {@linkcode segmentsOf}. */
export interface SegmentsContext {
  readonly clock: Pick<Clock, "after">;
  /** Uses the rows of a key in the same partition and epoch. Resolves once that is committed. */
  access<T>(key: string, use: (store: Store) => T): Promise<T>;
}

/** Returns the segments of the object with this signal. */
export function segmentsOf(
  context: SegmentsContext,
  signal: AbortSignal,
): Segments {
  // The object may be evicted and loaded again within an epoch, which the fence cannot tell.
  const check = (): void => {
    if (signal.aborted) throw new MovedError();
  };
  async function access<T>(key: string, use: (store: Store) => T): Promise<T> {
    for (;;) {
      check();
      try {
        return await context.access(key, (store) => {
          check();
          return use(store);
        });
      } catch (error) {
        if (!(error instanceof OutageError)) throw error;
        await pause(context.clock, RETRY, signal);
      }
    }
  }
  return {
    get: (key) =>
      access(key, (store) => {
        const bytes = store.get(SEGMENT_ROW);
        return bytes instanceof Uint8Array ? bytes : null;
      }),
    put: (key, bytes) => access(key, (store) => store.set(SEGMENT_ROW, bytes)),
    delete: (key) => access(key, (store) => store.clear()),
  };
}
