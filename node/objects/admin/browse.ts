/** Shows the keys and rows of objects, for the command line and the dashboard. Secrets stay on their owners. */
import { quoted } from "../../common/options.ts";
import { startedAhead } from "../../common/started_ahead.ts";
import { isKey, MAX_NAME } from "../owner/store/key_store.ts";
import { partitionOf } from "../placement/table.ts";
import type { AdminClient, Feature } from "./client.ts";

/** Maximum number of rows that one call returns. */
const MAX_ROWS = 10_000;

/** Some rows of an object, in the order of their names. */
export interface ObjectRows {
  /** The key, or its start if it is secret. */
  readonly key: string;
  /** Time of the alarm, in ms since 1970. */
  readonly alarm: number | null;
  /** The values are `undefined` if they are secret. */
  readonly rows: readonly (readonly [name: string, value: unknown])[];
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
      ) => [name, feature.isSecret ? undefined : codec.decode(value)],
    ),
    next: result.after,
  };
}

function checkKey(key: string): void {
  if (!isKey(key)) throw new TypeError(`a key has 1 to ${MAX_NAME} characters`);
}
