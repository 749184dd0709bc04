/** Warns of an object that grows towards the size of the heap. No eviction helps, as each call loads all its rows. */
import type { Scope } from "../../../behaviours/scope.ts";
import { warnEvery } from "../../../common/warnings.ts";
import { readHeap } from "./heap.ts";

const MIB = 1_048_576;
/** Cost below which no heap is too small, in bytes. */
const SMALL = 16 * MIB;

/** The limit of the heap, in bytes. It never changes. */
let limit: number | undefined;

/** Warns once an hour if the estimated cost of an object exceeds half of the heap. */
export function warnOfSize(
  { clock, scope }: {
    readonly clock: Scope["clock"];
    readonly scope: Pick<Scope, "logger">;
  },
  object: { readonly title: string },
  cost: number,
): void {
  if (cost < SMALL || cost < (limit ??= readHeap().limit) / 2) return;
  const [needed, heap] = [cost, limit].map((size) => Math.round(size / MIB));
  warnEvery(
    { clock, logger: scope.logger },
    3_600_000,
    `size of ${object.title}`,
    `${object.title} may need ${needed} MiB of a heap of ${heap} MiB, and can crash each server that loads it; delete rows, divide them among several keys, or raise the limit of the heap`,
  );
}
