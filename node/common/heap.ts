/** The heap of this process, as far as its runtime reveals it. */

const MIB = 1_048_576;
/** The memory of a machine from which V8's young generation has its full size, in bytes. */
const LARGE_MACHINE = 4_096 * MIB;

/** The result of `youngGeneration`. */
let young: number | undefined;

/** The state of the heap, in bytes. */
export interface Heap {
  /** The size at which the process fails, or a lower one. */
  readonly limit: number;
  /** Includes garbage. */
  readonly used: number;
  /** The size of buffers, which are outside of it. */
  readonly external: number;
}

/** Returns the state of the heap. `reserve` is the option `heapReserve`. */
export function readHeap(reserve: number | "auto" = "auto"): Heap {
  const { process } = globalThis;
  // Browsers reveal nothing.
  if (!process?.getBuiltinModule) {
    return { limit: Infinity, used: 0, external: 0 };
  }
  if (process.versions["bun"]) {
    // Only the machine limits the heap of Bun.
    const limit = machineMemory() / 2;
    return { limit, used: process.memoryUsage.rss(), external: 0 };
  }
  const heap = process.getBuiltinModule("node:v8").getHeapStatistics();
  const reserved = reserve === "auto" ? young ??= youngGeneration() : reserve;
  return {
    limit: Math.max(heap.heap_size_limit - reserved, heap.heap_size_limit / 3),
    used: heap.used_heap_size,
    external: heap.external_memory,
  };
}

/** Returns the shares of the limit of V8's old generation that its values and its pages take; 0 in other runtimes. */
export function readOldShares(): [values: number, pages: number] {
  const { process } = globalThis;
  if (!process?.getBuiltinModule || process.versions["bun"]) return [0, 0];
  const { limit } = readHeap();
  let [values, pages] = [0, 0];
  const v8 = process.getBuiltinModule("node:v8");
  for (const space of v8.getHeapSpaceStatistics()) {
    if (space.space_name.startsWith("new_")) continue;
    values += space.space_used_size;
    pages += space.space_size;
  }
  return [values / limit, pages / limit];
}

/**
 * Returns an upper bound of V8's young generation, in bytes. It is a part of the limit, but objects cannot stay there.
 * No API reveals it, so this follows V8: three semi-spaces, whose size is a power of two.
 */
function youngGeneration(): number {
  const { process } = globalThis;
  const largest = 32 * MIB;
  // Deno hides its flags, and needs a permission for the memory.
  if (process.versions["deno"]) return 3 * largest;
  const flags = [process.env["NODE_OPTIONS"], ...process.execArgv].join(" ");
  const [, chosen] = /.*max[-_]semi[-_]space[-_]size=(\d+)/.exec(flags) ?? [];
  const size = Number(chosen) * MIB ||
    largest * Math.min(1, machineMemory() / LARGE_MACHINE);
  return 3 * 2 ** Math.ceil(Math.log2(size));
}

/** Returns the memory of the machine or the container, in bytes. */
function machineMemory(): number {
  const { process } = globalThis;
  const total = process.getBuiltinModule("node:os").totalmem();
  return Math.min(total, process.constrainedMemory() || total);
}
