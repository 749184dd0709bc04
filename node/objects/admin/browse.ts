/** Shows the keys and rows of objects, for the command line and the dashboard. Secrets stay on their owners. */
import type { Codec } from "@devts/protocol";
import { splitVersion } from "../owner/store/row_versions.ts";
import { decodeExact } from "../../wire/exact_data.ts";
import { isDetails, type ObjectDetails } from "./details.ts";
import { quoted } from "../../common/options.ts";
import { startedAhead } from "../../common/started_ahead.ts";
import { isKey, MAX_NAME } from "../owner/store/key_store.ts";
import { partitionOf } from "../placement/table.ts";
import type { AdminClient, Feature } from "./client.ts";

/** Maximum number of rows that one call returns. */
const MAX_ROWS = 10_000;
/** Maximum number of partitions that one page of keys reads at the same time. */
const AT_ONCE = 32;

/** Some rows of an object, in the order of their names. */
export interface ObjectRows {
  /** The key, or its start if it is secret. */
  readonly key: string;
  /** Time of the alarm, in ms since 1970. */
  readonly alarm: number | null;
  /** The values are `undefined` if they are secret. Only rows with migrations have a version. */
  readonly rows:
    readonly (readonly [name: string, value: unknown, version?: number])[];
  /** The `after` of the next page; `null` if there is none. */
  readonly next: string | null;
}

/** Iterates over the keys that have data, in no particular order. Secret keys are cut short. */
export async function* listKeys(
  client: AdminClient,
  feature: Feature,
  prefix = "",
): AsyncGenerator<string> {
  // Longer and longer prefixes would spell out a secret.
  if (feature.isSecret && prefix !== "") {
    throw new Error(
      `the keys of ${quoted(feature.name)} are secret, and cannot be searched`,
    );
  }
  if (prefix !== "") checkKey(prefix);
  const task = { kind: "keys", name: prefix } as const;
  const partitions = startedAhead(feature.partitions, (partition) => {
    const pages = client.pages(feature, partition, task);
    // Only the second page ends a partition with few keys.
    const ahead = [pages.next(), pages.next()];
    // The loop may end before their turn.
    for (const page of ahead) page.catch(() => {});
    return () => ahead.shift() ?? pages.next();
  });
  for (const [, next] of partitions) {
    for (let page = await next(); !page.done; page = await next()) {
      for (const { key } of page.value.entries) yield key;
    }
  }
}

/** Reads up to `count` rows of an object as of one moment, and fewer if they are large. No method runs. */
export async function readRows(
  client: AdminClient,
  feature: Feature,
  key: string,
  { after = null, count = 100 }: {
    readonly after?: string | null;
    readonly count?: number;
  } = {},
): Promise<ObjectRows> {
  checkKey(key);
  if (after) checkKey(after);
  if (feature.partitions === 0) {
    return { key, alarm: null, rows: [], next: null };
  }
  const result = await client.run(
    feature,
    partitionOf(key, feature.partitions),
    {
      kind: "rows",
      name: key,
      after,
      count: Math.max(1, Math.min(count, MAX_ROWS)),
    },
  );
  const [entry] = result.entries;
  const { codec } = client.scope;
  return {
    key: entry?.key ?? "",
    alarm: entry?.alarm || null,
    rows: Array.from(
      entry?.rows ?? [],
      (
        [name, value],
      ) => feature.isSecret ? [name, undefined] : rowOf(codec, name, value),
    ),
    next: result.after,
  };
}

function rowOf(
  codec: Codec,
  name: string,
  bytes: Uint8Array,
): ObjectRows["rows"][number] {
  const parts = splitVersion(decodeExact(codec, bytes));
  return parts ? [name, parts[1], parts[0]] : [name, codec.decode(bytes)];
}

/** Reads the details of an object. Resolves to `null` if the feature is secret or frozen. */
export async function readDetails(
  client: AdminClient,
  feature: Feature,
  key: string,
): Promise<ObjectDetails | null> {
  checkKey(key);
  const { scope } = client;
  if (feature.partitions === 0) return null;
  const partition = partitionOf(key, feature.partitions);
  const { entries } = await client.run(feature, partition, {
    kind: "details",
    name: key,
  });
  const bytes = entries[0]?.rows.get("details");
  const details = bytes && decodeExact(scope.codec, bytes);
  return isDetails(details) ? details : null;
}

/**
 * Returns up to `count` keys in the order of their partitions, and the `after` of the next page. Its work does not grow
 * with the number of keys.
 */
export async function pageOfKeys(
  client: AdminClient,
  feature: Feature,
  { prefix, after, count }: {
    readonly prefix: string;
    readonly after: string | null;
    readonly count: number;
  },
): Promise<{ readonly keys: string[]; readonly next: string | null }> {
  if (feature.isSecret) {
    throw new Error(`the keys of ${quoted(feature.name)} are secret`);
  }
  for (const key of [prefix, after]) if (key) checkKey(key);
  const first = after ? partitionOf(after, feature.partitions) : 0;
  const read = async (partition: number): Promise<string[]> => {
    const task = {
      kind: "keys",
      name: prefix,
      after: partition === first ? after : null,
    } as const;
    const keys: string[] = [];
    for await (const { entries } of client.pages(feature, partition, task)) {
      if (keys.push(...entries.map(({ key }) => key)) > count) break;
    }
    return keys;
  };
  const keys: string[] = [];
  // One partition fills the page of a large feature, while a small one needs them all.
  for (let at = first; at < feature.partitions && keys.length <= count;) {
    const length = Math.min(at - first + 1, feature.partitions - at, AT_ONCE);
    keys.push(
      ...(await Promise.all(Array.from({ length }, () => read(at++)))).flat(),
    );
  }
  const next = keys.length > count ? keys[count - 1] ?? null : null;
  return { keys: keys.slice(0, count), next };
}

function checkKey(key: string): void {
  if (!isKey(key)) throw new TypeError(`a key has 1 to ${MAX_NAME} characters`);
}
