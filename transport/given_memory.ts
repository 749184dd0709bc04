/**
 * Memory of received messages that the caller may keep. It is freed by the garbage collector, which
 * needs two hints: without them, receiving bytes takes up to twice the processor time.
 */

const KIB = 1024;
/** Minimum size of memory for which the hints are worth their cost, in bytes. */
const LARGE = 16 * KIB;
/** Number of bytes for which one element of garbage is created. An element has 8 bytes. */
const BYTES_PER_ELEMENT = 16;
/** Maximum number of elements at a time: V8 handles longer arrays differently. */
const MAX_ELEMENTS = 8 * KIB;
/** Size of the buffer that makes glibc keep freed memory, in bytes. */
const FREED_ONCE = 16 * KIB * KIB;

const young: { garbage: unknown } = { garbage: null };
let isPrepared = false;

/**
 * Call this for memory of `size` bytes that the caller gets.
 *
 * - **V8** often collects young objects, which is cheap, but it counts only the objects and not
 *   their buffers. With few objects and many buffers, it would collect the whole heap again and
 *   again. So each buffer comes with some garbage, which makes the cheap collection start earlier.
 * - **glibc** returns freed buffers to the system until a large one has been freed: see
 *   `M_MMAP_THRESHOLD` in mallopt(3). Nothing is written to this one, so it takes no memory.
 */
export function gaveMemory(size: number): void {
  if (size < LARGE) return;
  const elements = Math.min(MAX_ELEMENTS, Math.ceil(size / BYTES_PER_ELEMENT));
  // The engine would skip an array that nothing refers to.
  young.garbage = new Array(elements);
  if (isPrepared) return;
  isPrepared = true;
  new ArrayBuffer(FREED_ONCE);
}
