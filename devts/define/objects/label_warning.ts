/** Warns of labels that a migration may have outdated. A new version would make searches reject for a while, so the application decides. */
import type { Scope } from "@devts/node";
import { quoted, warnOnce } from "@devts/node/internal";
import type { ClassOptions, LabelOptions } from "@devts/node/objects";
import type { RowFormats } from "@devts/node/objects/internal";

type Options = ClassOptions & Partial<LabelOptions>;

/** Returns options whose `labels` warns if it reads a row with a higher version than any label has. */
export function withLabelWarning(
  scope: Pick<Scope, "logger">,
  rows: RowFormats | undefined,
  options: Options,
): Options {
  const { labels, labelVersions = {} } = options;
  if (!rows || !labels) return options;
  const highest = Math.max(
    0,
    ...Object.values(labelVersions).map((one) => one ?? 0),
  );
  const watched: LabelOptions["labels"] = (store, key) =>
    labels({
      get<T>(name: string): T | undefined {
        const version = rows.of(name)?.migrations.length ?? 0;
        if (version > highest) {
          warnOnce(
            scope,
            "migrated labels",
            () =>
              `\`labels\` reads the row ${
                quoted(name)
              }, which has a migration, so searches may use labels from before it; raise the labels of that row to ${version} in \`labelVersions\``,
          );
        }
        return store.get<T>(name);
      },
    }, key);
  return { ...options, labels: watched };
}
