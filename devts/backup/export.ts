/** Reads the keys of a partition from its owner, in rising order, and large ones in pieces. */
import { quoted } from "@devts/node/internal";
import type {
  AdminClient,
  Feature,
  Freeze,
  TaskResult,
} from "@devts/node/objects/internal";

/** Maximum number of times that a key is read from its start. */
const ATTEMPTS = 10;

/** Yields the results of the owners. The last one has an `after` of `null`. */
export async function* exportPartition(
  client: AdminClient,
  feature: Feature,
  partition: number,
  freeze: Freeze | undefined,
): AsyncGenerator<TaskResult> {
  const task = { kind: "export", name: crypto.randomUUID(), freeze } as const;
  let after: string | null = null;
  let count = 0;
  let attempts = 0;
  /** Names the export whose pieces the file has. */
  let current = "";
  for (;;) {
    const result: TaskResult = await client.run(feature, partition, {
      ...task,
      after,
      count,
    });
    const { piece, epoch, serial } = result;
    if (piece?.number === 0) current = `${epoch}/${serial}`;
    if (piece && count > 0 && current !== `${epoch}/${serial}`) {
      // The owner has begun the key again, and its first piece was lost.
      count = 0;
      continue;
    }
    if (piece && piece.number !== 0 && piece.number !== count) {
      throw new Error(
        `the owner of ${quoted(feature.name)} has sent a wrong piece`,
      );
    }
    if (piece?.number === 0 && ++attempts > ATTEMPTS) {
      throw new Error(
        `a large key of ${
          quoted(feature.name)
        } had to be read again ${ATTEMPTS} times: its owner changed, or its data changed faster than the file was written. Repeat the backup between deploys, to a faster disk, or with --freeze`,
      );
    }
    yield result;
    if (piece && !piece.isLast) count = piece.number + 1;
    else if (result.after === null) return;
    else [after, count, attempts] = [result.after, 0, 0];
  }
}
