/** Writes the data of a running cluster into one file. */
import type { Node } from "@devts/node";
import { quoted, reasonOf, warnOfUnknown } from "@devts/node/internal";
import { AdminClient, type Feature } from "@devts/node/objects/internal";
import { type Contents, contentsOf } from "./contents.ts";
import { Coordinations } from "./coordinations.ts";
import { DISK, type Files } from "./files.ts";
import { exportPartition } from "./export.ts";
import {
  BackupEncoder,
  type Block,
  type Header,
  type Tallies,
} from "./format.ts";
import { whileFrozen } from "./freeze.ts";
import { countKeys } from "./outbox_items.ts";
import { mapAll, type Partition, partitionsOf } from "./parallel.ts";
import type { Sink } from "./sink.ts";
import { ClusterSnapshot, SnapshotLostError } from "./snapshot.ts";
import { steadyTallies, tablesWarnings, talliesOf } from "./tables.ts";
import type { BackupOptions, BackupSummary } from "./types.ts";
import { warningsOf, withWarnings } from "./warnings.ts";

/** Number of attempts to take a snapshot, one each second: at first, and after one was lost, as in a deploy. */
const ATTEMPTS = 10;
const ATTEMPTS_AFTER_LOSS = 30;
/** Maximum number of times that a backup starts again. */
const MAX_LOSSES = 5;

/**
 * Writes the objects, the features that build on them, and the coordinations of a running cluster into a file. It has every write
 * that was acknowledged before the call.
 *
 * On PostgreSQL and on SQLite, it is a snapshot: the whole cluster as of one moment. Otherwise it has each key
 * as of another moment, and the result has a warning, unless you pass `freeze`.
 *
 * Only its owner can read the file, as it holds session ids. It replaces an earlier backup when it is complete.
 *
 * @example
 * ```ts ignore
 * import { backup } from "@devts/devts/backup";
 *
 * const mails = define.jobs("mails", (to: string) => console.log(to));
 *
 * const { features } = await backup(node, "shop.devts");
 * console.log(features[0]?.name); // prints mails/jobs
 * ```
 *
 * @param node Any node of the cluster that is no guest. It needs no features of its own.
 * @param path A file or a pipe; `-` is the standard output.
 * @returns Rejects if the storage, or the backup that it would replace, has a feature that no running server has.
 */
export function backup<E extends object>(
  node: Node<E>,
  path: string,
  options: BackupOptions = {},
): Promise<BackupSummary> {
  return backupWith(DISK, node, path, options);
}

/** As {@linkcode backup}. Simulations pass files in memory. */
export async function backupWith<E extends object>(
  files: Files,
  node: Node<E>,
  path: string,
  options: BackupOptions,
): Promise<BackupSummary> {
  try {
    const client = await AdminClient.of(node, { signal: options.signal });
    warnOfUnknown(client.scope.logger, options, {
      onProgress: true,
      signal: true,
      freeze: true,
      skip: true,
    });
    await using file = await files.create(path, options.signal);
    const contents = await contentsOf(
      client,
      options.skip ?? [],
      file.replaces,
    );
    const { logger } = client.scope;
    const copyFrozen = async (
      features: readonly Feature[],
    ): Promise<BackupSummary> =>
      write(
        client,
        await planOf(client, { ...contents, features }),
        file,
        { ...options, freeze: true },
        () => checkStillFrozen(client, features, options.skip ?? []),
      );
    const { features, warnings } = contents;
    const isFrozen = features.length > 0 && features.every((one) => one.freeze);
    const result =
      await (options.freeze || isFrozen
        ? whileFrozen(node, features, copyFrozen)
        : writeSnapshot(node, client, contents, file, options));
    if (typeof result !== "string") {
      return withWarnings(result, warnings, logger);
    }
    const plan = await planOf(client, contents);
    return withWarnings(
      await write(client, { ...plan, noSnapshot: result }, file, options),
      [...warnings, ...warningsOf(result)],
      logger,
    );
  } catch (cause) {
    if (cause === options.signal?.reason) throw cause;
    throw new Error(`Cannot back up to ${quoted(path)}: ${reasonOf(cause)}`, {
      cause,
    });
  }
}

/** What goes into a file, and the tallies from before its first key is read, or its snapshot is taken. */
interface Plan extends Contents, Pick<Header, "noSnapshot"> {
  readonly before: Tallies;
}

async function planOf(client: AdminClient, contents: Contents): Promise<Plan> {
  return { ...contents, before: await talliesOf(client, contents.features) };
}

/** Writes a snapshot, and another one if that is lost. Resolves to a clause if the cluster has no snapshots. */
async function writeSnapshot<E extends object>(
  node: Node<E>,
  client: AdminClient,
  contents: Contents,
  file: Sink,
  options: BackupOptions,
): Promise<BackupSummary | string> {
  const { signal } = options;
  for (let losses = 0;; losses++) {
    const attempts = losses > 0 ? ATTEMPTS_AFTER_LOSS : ATTEMPTS;
    const plan = await planOf(client, contents);
    const taken = await ClusterSnapshot.take(
      client,
      contents,
      attempts,
      signal,
    );
    if (typeof taken === "string") {
      if (losses === 0) return taken;
      throw new Error(
        `its snapshot was lost, and there is no other one, as ${taken}. Repeat the backup`,
      );
    }
    await using snapshot = taken;
    const reader = await AdminClient.of(node, {
      signal: AbortSignal.any([snapshot.lost, ...signal ? [signal] : []]),
    });
    const held = {
      ...plan,
      features: contents.features.map((one) => snapshot.of(one)),
      coordinations: contents.coordinations.map((one) => snapshot.of(one)),
    };
    try {
      return await write(reader, held, file, options, () => snapshot.confirm());
    } catch (error) {
      const isLost = error instanceof SnapshotLostError;
      if (!isLost || !file.clear || losses >= MAX_LOSSES) throw error;
      await file.clear();
    }
  }
}

/** Writes and commits the file. `confirm` rejects if what was read does not count. */
async function write(
  client: AdminClient,
  { features, coordinations, skipped, noSnapshot, before }: Plan,
  file: Sink,
  { freeze: isFrozen, onProgress }: BackupOptions,
  confirm?: () => Promise<void>,
): Promise<BackupSummary> {
  const { cluster, codec, wallClock } = client.scope;
  const created = Math.floor(wallClock());
  const counts = new Map(
    [...features, ...coordinations].map(({ name }) => [name, 0]),
  );
  const encoder = new BackupEncoder({
    id: crypto.randomUUID(),
    cluster,
    created,
    expired: features.map((one) => one.expired ?? created),
    codec: codec.name,
    features: [...counts.keys()],
    coordinations: coordinations.map(({ name }) => name),
    skipped,
    noSnapshot,
  });
  await file.append(encoder.start());
  let epoch = Math.max(0, ...features.map(({ epoch }) => epoch));
  const partitions = (await mapAll(features, async (feature) => {
    const empty = isFrozen ? await client.emptyPartitions(feature) : null;
    epoch = Math.max(epoch, ...empty?.values() ?? []);
    // The first one is always read, so that the progress reaches its end.
    return partitionsOf([feature]).filter(([, n]) => n === 0 || !empty?.has(n));
  })).flat();
  let keys = 0;
  let finished = 0;
  const append = async (block: Block): Promise<void> => {
    const { feature, entries, piece } = block;
    if (entries.length === 0 && !piece) return;
    await file.append(encoder.block(block));
    const count = countKeys(entries, piece);
    counts.set(feature, (counts.get(feature) ?? 0) + count);
    keys += count;
  };
  const appendAll = async (kind: "marks" | "values"): Promise<void> => {
    for (const one of coordinations) {
      for await (const page of new Coordinations(client).read(one, kind)) {
        await append({ feature: one.name, entries: page });
      }
    }
  };
  // The order matters only without a snapshot. Marks come first, so that the file has the work of each one.
  await appendAll("marks");
  const copy = async ([feature, partition]: Partition): Promise<void> => {
    const { name } = feature;
    const freeze = isFrozen && feature.freeze || undefined;
    for await (
      const page of exportPartition(client, feature, partition, freeze)
    ) {
      await append({ ...page, feature: name });
      epoch = Math.max(epoch, page.epoch);
      if (page.after === null) finished++;
      onProgress?.({
        phase: "copying",
        part: finished / partitions.length,
        keys,
        bytes: file.size,
      });
    }
  };
  for (const round of [0, 1, 2]) {
    await mapAll(partitions.filter((one) => roundOf(one) === round), copy);
  }
  // Values come last, so that a counter is not below a number that an object has drawn from it.
  await appendAll("values");
  const tallies = steadyTallies(before, await talliesOf(client, features));
  await confirm?.();
  await file.append(encoder.end({ epoch, tallies }));
  await file.commit();
  return {
    cluster,
    created,
    bytes: file.size,
    features: Array.from(counts, ([name, keys]) => ({ name, keys })),
    warnings: tablesWarnings(tallies),
  };
}

/** Returns the round in which a partition is read. Items are read before the keys that they move to, or the file could lose them. */
function roundOf([{ methods, partitions }, partition]: Partition): number {
  // A queue or a topic takes the items that objects publish.
  if (methods === null && partitions === 1) return 2;
  // The first partition of a workflow begins with the outbox of all.
  return methods === null && partition === 0 ? 0 : 1;
}

/** Rejects if a feature may have a write that the file lacks. */
async function checkStillFrozen(
  client: AdminClient,
  before: readonly Feature[],
  skip: readonly string[],
): Promise<void> {
  for (const { name, freeze } of await client.featuresIfAny()) {
    if (skip.includes(name)) continue;
    if (
      !freeze ||
      freeze.id !== before.find((one) => one.name === name)?.freeze?.id
    ) {
      throw new Error(
        `${quoted(name)} was added or unfrozen meanwhile. Repeat the backup`,
      );
    }
  }
}
