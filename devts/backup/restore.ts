/**
 * Loads a backup into a running cluster. All checks come first. Then the features are frozen, so the application
 * sees either nothing or everything. Their tables record each stage, from which a repeated restore continues.
 */
import type { Node } from "@devts/node";
import {
  maxUtf8Length,
  quoted,
  reasonOf,
  warnOfUnknown,
} from "@devts/node/internal";
import {
  AdminClient,
  epochAt,
  type Feature,
  type Freeze,
  isRestoring,
} from "@devts/node/objects/internal";
import type { Codec } from "@devts/protocol";
import { CoordinationRestore, missingFeature } from "./coordination_restore.ts";
import { DISK, type Files } from "./files.ts";
import {
  BackupParser,
  type Header,
  type Source,
  type Trailer,
} from "./format.ts";
import { checkReady, whileFrozen } from "./freeze.ts";
import { FeatureImport } from "./import.ts";
import { LargeKeys, staysPartial } from "./large_keys.ts";
import { countKeys } from "./outbox_items.ts";
import { AT_ONCE, mapAll, type Partition, partitionsOf } from "./parallel.ts";
import { Room } from "./room.ts";
import { checkTables } from "./tables.ts";
import type { BackupSummary, RestoreOptions } from "./types.ts";
import { notUndone, warningsOf, withWarnings } from "./warnings.ts";

/** A feature in a file. */
interface Stored {
  keys: number;
  /** Length of its longest row, as the limit of a cluster counts it, in bytes. */
  longestRow: number;
  readonly large: LargeKeys;
  readonly room: Room;
}

/** The result of the first pass through a file. */
interface Contents extends Header, Trailer {
  /** The features to restore. */
  readonly stored: ReadonlyMap<string, Stored>;
}

/**
 * Loads a file of {@linkcode backup} into a running cluster that has no data yet. The storage, the servers and
 * the voters may differ from those of the backup. Calls, workers and alarms wait until all data is loaded.
 * Tokens and the names of appended rows then continue above the old ones.
 *
 * After an interruption, the cluster takes no calls until the restore is repeated.
 *
 * @example
 * ```ts ignore
 * import { backup, restore } from "@devts/devts/backup";
 *
 * const mails = define.jobs("mails", (to: string) => console.log(to));
 *
 * await backup(node, "before.devts");
 * await restore(node, "before.devts", { overwrite: true });
 * ```
 *
 * @param node Any node of the cluster that is no guest. It needs no features of its own.
 * @param path A file or a pipe; `-` is the standard input.
 * @returns Rejects if the file is truncated or damaged, or does not fit the tables that handlers write with `once`. Also
 * rejects if the cluster has data, lacks a feature of the file, or cannot hold one of its queues. In these cases,
 * nothing has changed.
 */
export function restore<E extends object>(
  node: Node<E>,
  path: string,
  options: RestoreOptions = {},
): Promise<BackupSummary> {
  return restoreWith(DISK, node, path, options);
}

/** As {@linkcode restore}. Simulations pass files in memory. */
export async function restoreWith<E extends object>(
  files: Files,
  node: Node<E>,
  path: string,
  options: RestoreOptions,
): Promise<BackupSummary> {
  let advice = "";
  try {
    const client = await AdminClient.of(node, { signal: options.signal });
    warnOfUnknown(client.scope.logger, options, {
      onProgress: true,
      signal: true,
      overwrite: true,
      ignoreTables: true,
      skip: true,
    });
    await using source = await files.open(path, options.signal);
    const contents = await verify(source, client.scope.codec, options);
    const hasObjects =
      contents.features.length > (contents.coordinations ?? []).length;
    const all = await (hasObjects ? client.features() : client.featuresIfAny());
    let features: readonly Feature[] = targetsOf(client, contents, all);
    const others = all.filter(({ name }) => !contents.stored.has(name));
    const { skip = [], overwrite = false } = options;
    const skipped = [...skip, ...contents.skipped ?? []];
    const coordinations = await CoordinationRestore.plan(client, contents, {
      isWhole: async () =>
        skip.length === 0 && await firstKeyOf(client, others) === null,
      kept: async () => {
        const named = others.filter(({ name }) => skipped.includes(name));
        return (await firstKeyOf(client, named))?.feature;
      },
      mayReplace: overwrite || features.length > 0,
    });
    const { id, cluster, created, stored } = contents;
    // The first feature is only marked as loaded when all are.
    if (!features.some((one) => isAt(one, { stage: "loaded", id }))) {
      features = await freezeEmpty(node, client, features, contents, options);
      if (features.length > 0) {
        advice = ". The cluster takes no calls until you repeat the restore";
      }
      features = await prepare(client, features, contents, options);
      await load(client, features, coordinations, { source, stored }, options);
      await coordinations.finish();
      features = await mapAll(
        features,
        (one) => client.setFreeze(one, { stage: "loaded", id }),
      );
    }
    await mapAll(
      features.filter(({ freeze }) => freeze?.id === id),
      (one) => client.setFreeze(one, null),
    );
    const summary = {
      cluster,
      created,
      bytes: source.size,
      features: Array.from(stored, ([name, { keys }]) => ({ name, keys })),
    };
    const warning = notUndone(summary);
    if (warning) client.scope.logger.warn(warning);
    return withWarnings(summary, [
      ...coordinations.warnings,
      ...warningsOf(contents.noSnapshot),
    ], client.scope.logger);
  } catch (cause) {
    if (cause === options.signal?.reason) throw cause;
    throw new Error(
      `Cannot restore ${quoted(path)}: ${reasonOf(cause)}${advice}`,
      { cause },
    );
  }
}

/** Reads the whole file, and rejects if it is truncated or damaged. */
async function verify(
  source: Source,
  codec: Codec,
  { skip = [], onProgress, signal }: RestoreOptions,
): Promise<Contents> {
  const parser = new BackupParser(source);
  const header = await parser.header();
  const stored = new Map(
    header.features.map((
      name,
    ) => [name, {
      keys: 0,
      longestRow: 0,
      large: new LargeKeys(),
      room: new Room(codec),
    }]),
  );
  for (const name of new Set(skip)) {
    if (!stored.delete(name)) {
      throw new Error(
        `there is no ${quoted(name)} to skip: the file has ${
          header.features.map(quoted).join(", ")
        }`,
      );
    }
  }
  let keys = 0;
  for await (const block of parser.blocks()) {
    const { feature, entries, piece } = block;
    signal?.throwIfAborted();
    const one = stored.get(feature);
    if (!one) continue;
    one.room.add(block);
    if (piece) one.large.add(piece, parser.position);
    const count = countKeys(entries, piece);
    one.keys += count;
    for (
      const rows of piece
        ? [piece.rows, piece.changes]
        : entries.map(({ rows }) => rows)
    ) {
      for (const [name, value] of rows) {
        one.longestRow = Math.max(
          one.longestRow,
          (value?.length ?? 0) + maxUtf8Length(name),
        );
      }
    }
    keys += count;
    onProgress?.({
      phase: "checking",
      part: parser.position / source.size,
      keys,
      bytes: parser.position,
    });
  }
  return { ...header, ...parser.trailer, stored };
}

/** Returns the features of the cluster that get data. Throws if it cannot hold the file. */
function targetsOf(
  client: AdminClient,
  { codec, stored, coordinations = [] }: Contents,
  all: readonly Feature[],
): Feature[] {
  if (codec !== client.scope.codec.name) {
    throw new Error(
      `its values have the codec ${quoted(codec)}, and the cluster uses ${
        quoted(client.scope.codec.name)
      }`,
    );
  }
  return [...stored].filter(([name]) => !coordinations.includes(name)).map(
    ([name, { longestRow, large, room }]) => {
      const feature = all.find((one) => one.name === name);
      if (!feature) throw missingFeature(name);
      checkReady(feature);
      if (longestRow > feature.maxRow) {
        throw new Error(
          `a row of ${
            quoted(name)
          } takes ${longestRow} bytes, and the limit is ${feature.maxRow}. Raise limits.maxMessage of all nodes`,
        );
      }
      room.check(feature, large.complete.values());
      return feature;
    },
  );
}

/** Freezes the features. Rejects, and leaves them as they were, if they have data, or their tables do not fit. */
async function freezeEmpty<E extends object>(
  node: Node<E>,
  client: AdminClient,
  features: readonly Feature[],
  { tallies = {} }: Trailer,
  { overwrite, ignoreTables }: RestoreOptions,
): Promise<readonly Feature[]> {
  const checkEmpty = async (
    all: readonly Feature[],
  ): Promise<readonly Feature[]> => {
    if (!ignoreTables) await checkTables(client, all, tallies);
    // The data of an interrupted restore was never in use.
    const checked = overwrite
      ? []
      : all.filter(({ freeze }) => !isRestoring(freeze));
    const found = await firstKeyOf(client, checked);
    if (found === null) return all;
    throw new Error(
      `${quoted(found.feature)} has data, such as the key ${
        quoted(found.key)
      }. Restore into a cluster with an empty storage, or pass --overwrite to delete that data`,
    );
  };
  // The first check spares a cluster in use the freeze. Only the second one excludes further writes.
  return await whileFrozen(node, await checkEmpty(features), checkEmpty);
}

/** Returns a key whose data a restore of some features would lose, or `null`. */
async function firstKeyOf(
  client: AdminClient,
  features: readonly Feature[],
): Promise<{ readonly feature: string; readonly key: string } | null> {
  let found: Awaited<ReturnType<typeof firstKeyOf>> = null;
  await mapAll(
    await filledPartitions(client, features),
    async ([feature, partition]) => {
      if (found) return;
      const task = {
        kind: "probe",
        freeze: feature.freeze ?? undefined,
      } as const;
      for await (
        const { entries: [first] } of client.pages(feature, partition, task)
      ) {
        if (first) found ??= { feature: feature.name, key: first.key };
      }
    },
  );
  return found;
}

/** Returns the partitions of some features that may have keys. */
async function filledPartitions(
  client: AdminClient,
  features: readonly Feature[],
): Promise<Partition[]> {
  return (await mapAll(features, async (feature) => {
    const empty = await client.emptyPartitions(feature);
    return partitionsOf([feature]).filter(([, n]) => !empty.has(n));
  })).flat();
}

/** Clears each feature and lifts its epochs, unless an earlier restore of the same file has. */
async function prepare(
  client: AdminClient,
  targets: readonly Feature[],
  { id, epoch, created, features, expired }: Contents,
  { onProgress }: RestoreOptions,
): Promise<Feature[]> {
  const freeze = { stage: "clearing", id } as const;
  const loading = { stage: "loading", id } as const;
  const frozen = await mapAll(targets, async (feature) => {
    if (isAt(feature, loading)) return feature;
    // The source may have given out further tokens since the backup.
    const minEpoch = Math.max(epoch, epochAt(client.scope.wallClock()));
    const time = expired?.[features.indexOf(feature.name)] ?? created;
    return await client.setFreeze(feature, freeze, minEpoch, time);
  });
  const filled = await filledPartitions(
    client,
    frozen.filter((one) => !isAt(one, loading)),
  );
  let done = 0;
  let hasData = false;
  await mapAll(filled, async ([feature, partition]) => {
    const pages = client.pages(feature, partition, { kind: "clear", freeze });
    // To delete a long queue takes minutes, so each page is reported.
    for await (const { after } of pages) {
      if (after === null) done++;
      else hasData = true;
      if (!hasData) continue;
      const cleared = done / filled.length;
      onProgress?.({ phase: "copying", part: 0, keys: 0, bytes: 0, cleared });
    }
  });
  return await mapAll(
    frozen,
    async (one) =>
      isAt(one, loading) ? one : await client.setFreeze(one, loading),
  );
}

/** Sends the keys to their owners. The file is read no further ahead than the blocks that are being sent. */
async function load(
  client: AdminClient,
  features: readonly Feature[],
  coordinations: CoordinationRestore,
  { source, stored }: Pick<Contents, "stored"> & { readonly source: Source },
  { onProgress }: RestoreOptions,
): Promise<void> {
  const parser = new BackupParser(source);
  await parser.header();
  const imports = new Map(features.map((feature) => {
    const large = stored.get(feature.name)?.large.complete ?? new Map();
    return [feature.name, new FeatureImport(client, feature, large)];
  }));
  const large = [...stored.values()].flatMap((
    { large },
  ) => [...large.complete.values()]);
  // To build the indexes of a key takes about as long as to copy it.
  const indexes = large.filter(staysPartial).reduce(
    (sum, { size }) => sum + size,
    0,
  );
  const indexed = new Map<FeatureImport, number>();
  let keys = 0;
  const report = (): void => {
    const bytes = parser.position;
    const done = indexed.values().reduce((sum, size) => sum + size, bytes);
    onProgress?.({
      phase: "copying",
      part: done / (source.size + indexes),
      keys,
      bytes,
    });
  };
  const frames = parser.frames();
  // The loops share the iterator, so a failure in one ends all.
  await mapAll(Array.from({ length: AT_ONCE }), async () => {
    for await (const frame of frames) {
      const count = await (imports.get(frame.feature)?.add(frame) ??
        coordinations.load(frame.parse()));
      if (count === undefined) continue;
      keys += count;
      report();
    }
  });
  if (large.some(({ pending }) => pending > 0)) {
    // Only a complete key can determine which items it still needs.
    const again = new BackupParser(source);
    await again.header();
    for await (const block of again.blocks()) {
      await imports.get(block.feature)?.addItems(block, again.position);
      report();
    }
  }
  await mapAll([...imports.values()], (one) =>
    one.finish((size) => {
      indexed.set(one, size);
      report();
    }));
}

function isAt({ freeze }: Feature, { stage, id }: Freeze): boolean {
  return freeze?.stage === stage && freeze.id === id;
}
