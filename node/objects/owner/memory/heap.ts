/** The heap of this process, as far as its runtime reveals it. */

const MIB = 1_048_576;
/** The largest part of its limit that V8 keeps for new values, in bytes. Objects cannot stay there. */
const YOUNG = 192 * MIB;

/** The state of the heap, in bytes. */
export interface Heap {
  /** The size at which the process fails, or a lower one. */
  readonly limit: number;
  /** Includes garbage. */
  readonly used: number;
  /** The size of buffers, which are outside of it. */
  readonly external: number;
}

export function readHeap(): Heap {
  const { process } = globalThis;
  // Browsers reveal nothing.
  if (!process?.getBuiltinModule) {
    return { limit: Infinity, used: 0, external: 0 };
  }
  if (process.versions["bun"]) {
    // Only the machine limits the heap of Bun.
    const total = process.getBuiltinModule("node:os").totalmem();
    const limit = Math.min(total, process.constrainedMemory() || total) / 2;
    return { limit, used: process.memoryUsage.rss(), external: 0 };
  }
  const heap = process.getBuiltinModule("node:v8").getHeapStatistics();
  return {
    limit: Math.max(heap.heap_size_limit - YOUNG, heap.heap_size_limit / 3),
    used: heap.used_heap_size,
    external: heap.external_memory,
  };
}
