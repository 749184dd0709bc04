/** Only one process at a time can have a storage of its own open. So all that had it before have exited. */
import type { Scope } from "../behaviours/scope.ts";
import { reasonOf } from "../errors.ts";
import type { Storage } from "../storage/types.ts";

/** Number of processes that a storage remembers. One that crashes at its start may not have freed any work. */
const KEPT = 20;

/** Records a process in a storage, and returns those that had it before. Never rejects. */
export async function readPredecessors(
  { cluster, name, logger }: Pick<Scope, "cluster" | "name" | "logger">,
  storage: Storage,
  self: string,
): Promise<string[]> {
  const before: string[] = [];
  try {
    const table = await storage.open({ cluster, name }, logger);
    try {
      for await (const rows of table.read()) {
        for (const { key } of rows) if (key !== self) before.push(key);
      }
      const old = before.splice(0, Math.max(0, before.length - KEPT));
      await table.commit([
        ...old.map((key) => ({ key, value: null })),
        { key: self, value: Uint8Array.of(1) },
      ]);
    } finally {
      await table.close();
    }
  } catch (error) {
    // The features report what is wrong with their storage.
    logger.debug(`cannot record this process: ${reasonOf(error)}`);
  }
  return before;
}
