/** Finds the runs that still need the old branch of a patch. That is not stored, so each owner replays its runs. */
import type { Objects } from "@devts/node/objects";
import type { RunIndex } from "../client/run_index.ts";
import { RUN } from "../rows.ts";
import type { Runner } from "../run/runner.ts";

/** Number of runs that are replayed at the same time. */
const AT_ONCE = 16;

/** The runs that have reached a call of `step.patched`. */
export interface PatchUsage {
  readonly name: string;
  /** Number of runs on the old branch, and on the new one. */
  oldRuns: number;
  newRuns: number;
  /** Id of a run on the old branch, or `null`. */
  oldRun: string | null;
}

/** The patches of the runs that may go on: the running, blocked and failed ones. */
export interface PatchReport {
  readonly patches: readonly PatchUsage[];
  /** Number of runs whose history the code does not match, so that their later patches are unknown. */
  readonly unmatched: number;
}

export async function readPatches(
  runners: Objects<Runner>,
  index: RunIndex,
): Promise<PatchReport> {
  const all = new Map<string, PatchUsage>();
  let unmatched = 0;
  async function add(key: string): Promise<void> {
    const replay = await runners.get(key).branches();
    if (replay?.matches === false) unmatched++;
    for (const [name, isPatched] of replay?.answers ?? []) {
      const usage = all.get(name) ??
        { name, oldRuns: 0, newRuns: 0, oldRun: null };
      all.set(name, usage);
      usage[isPatched ? "newRuns" : "oldRuns"]++;
      if (!isPatched) usage.oldRun ??= key.slice(RUN.length);
    }
  }
  // The index could miss a run that takes a step meanwhile, so it only says which ones to skip.
  const ended = await index.keysOf(["done", "cancelled"]);
  const batch: string[] = [];
  for await (const key of runners.keys({ prefix: RUN })) {
    if (ended.has(key) || batch.push(key) < AT_ONCE) continue;
    await Promise.all(batch.splice(0).map(add));
  }
  await Promise.all(batch.map(add));
  const patches = [...all.values()].sort((a, b) => a.name < b.name ? -1 : 1);
  return { patches, unmatched };
}
