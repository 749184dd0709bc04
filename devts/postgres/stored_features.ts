/** The statements that list, read and delete the features of a cluster. */
import type { StoredFeatures } from "@devts/node/internal";
import { call, type Database } from "./database.ts";
import { featureOf } from "./feature_names.ts";
import {
  array,
  bytes,
  escape,
  escaped,
  integer,
  nullable,
  number,
  oneOf,
  type Shape,
  string,
  tuple,
} from "./results.ts";

const NAMES = tuple(array(escaped), array(escaped));
const KEYS = array(tuple(integer, escaped, integer, number));
const ROWS = array(tuple(integer, escaped, bytes));
const OBSTACLE = nullable(tuple(oneOf("used", "server", "outbox"), string));

/** Returns the features of a cluster in a database. */
export function postgresFeatures(
  database: Database,
  cluster: string,
): StoredFeatures {
  const stored = (name: string): string => featureOf(cluster, name);
  const ask = <T>(op: string, args: object, shape: Shape<T>): Promise<T> =>
    database.once(call(op, args, shape));
  return {
    async list() {
      const [names, deleting] = await ask("feature_names", {
        prefix: stored(""),
      }, NAMES);
      return { names, deleting, open: [] };
    },
    async read(name) {
      const feature = stored(name);
      const partitions = await ask("count_partitions", { feature }, integer);
      return {
        partitions,
        async keys(last) {
          const args = {
            feature,
            hasObjects: partitions > 0,
            part: last?.partition ?? 0,
            after: escape(last?.key ?? ""),
          };
          return (await ask("feature_keys", args, KEYS)).map((
            [partition, key, size, alarm],
          ) => ({ partition, key, size, alarm }));
        },
        rows(some, prefix, after) {
          const keys = some.map(({ key }) => escape(key));
          return ask("feature_rows", {
            feature,
            keys,
            prefix,
            after: escape(after),
          }, ROWS);
        },
        [Symbol.asyncDispose]: () => Promise.resolve(),
      };
    },
    versionOf: (names) =>
      ask("feature_version", { names: names.map(stored) }, string),
    detach: ({ feature, names, version, cleared }) =>
      ask("detach_feature", {
        cluster,
        prefix: stored(""),
        feature: stored(feature),
        names: names.map(stored),
        version,
        cleared,
      }, OBSTACLE),
    purge: (name) =>
      ask("purge_feature", { feature: stored(name) }, nullable(integer)),
  };
}
