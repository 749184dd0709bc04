/** Sets a simulated cluster back in time. */
import type { Node } from "@devts/devts";
import { unfreeze } from "@devts/devts/backup";
import type { Simulation } from "@devts/devts/testing";
import {
  backupWith,
  MemoryFile,
  restoreWith,
} from "../../devts/backup/_in_memory.ts";

/** Backs the cluster up at a random time, and restores that backup a little later. */
export async function goBack(
  sim: Simulation<{ readonly node: Node }, unknown>,
  freeze: boolean,
): Promise<void> {
  const file = new MemoryFile();
  await sim.sleep(4_000 * Math.random());
  // A suspended server may go on with an earlier attempt, which would freeze the restored cluster.
  const answered = new AbortController();
  const { signal } = answered;
  await sim.request("backup", async ({ node }) => {
    if (signal.aborted) return;
    // An interrupted attempt may have left the cluster frozen.
    await unfreeze(node);
    await backupWith(file, node, "file", { freeze, signal });
  });
  answered.abort();
  await sim.sleep(2_000 * Math.random());
  await sim.request(
    "restore",
    ({ node }) => restoreWith(file, node, "file", { overwrite: true }),
  );
}
