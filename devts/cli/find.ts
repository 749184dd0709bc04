// deno-lint-ignore-file no-console -- writes for a person

/** The command `devts find`, which searches all features for a text, or one feature by its labels. */
import { printable, quoted, reasonOf } from "@devts/node/internal";
import { AdminClient, LabelClient } from "@devts/node/objects/internal";
import { labelsIn, labelsText } from "../admin/typed_labels.ts";
import {
  describeGap,
  failedLabelsIn,
  flushStarts,
  matchOf,
  MAX_LIMIT,
  search,
} from "../search/search.ts";
import type { Match, SearchGap, SearchResult } from "../search/types.ts";
import { FILTERS, RUN } from "../workflows/rows.ts";
import { UsageError } from "./arguments.ts";
import type { Session, SessionCommand } from "./cluster_session.ts";
import { withHint } from "./features.ts";
import { printColumns, printJson } from "./output.ts";

export const FIND_COMMAND: SessionCommand = {
  name: "find",
  args: "TEXT [LABEL=VALUE …]",
  options: ["count"],
  isReadOnly: true,
  about:
    "finds --count N objects, runs or jobs (20) of each feature by a key,\nan id or a label; with labels, TEXT names the feature to search",
  run: find,
};

/** Prints all that it finds, and then fails if matches could be missing. */
async function find(session: Session): Promise<void> {
  const { node, timeout, args } = session;
  const [text = "", ...pairs] = args;
  const result = pairs.length > 0
    ? await findIn(session, text, labelsIn(pairs))
    : await search(node, text, {
      limit: session.number("count", 20, MAX_LIMIT),
      timeout,
      partial: true,
    });
  const { items, truncated, gaps } = result;
  if (session.isJson) printJson(result);
  else if (items.length > 0) printMatches(items);
  if (items.length === 0) {
    // Text that is copied from a mail or a spreadsheet often has these.
    const isPadded = args.some((arg) =>
      /(?:^|=)[\s"']|[\s"']$|\p{C}/u.test(arg)
    );
    const hint = isPadded
      ? ": the search is exact, and its text has spaces, quotes or invisible characters"
      : "";
    console.error(`Nothing was found${hint}`);
  }
  for (const name of truncated) {
    console.error(
      printable(
        `${
          quoted(name)
        } has more matches: raise --count, or pass its name and labels`,
      ),
    );
  }
  if (gaps.length === 0) return;
  throw new Error(
    printable(`The search is incomplete: ${gaps.map(describeGap).join("; ")}`),
  );
}

async function findIn(
  session: Session,
  name: string,
  where: Record<string, string | true>,
): Promise<SearchResult> {
  const count = session.number("count", 20);
  const client = await LabelClient.of(session.node, {
    timeout: session.timeout,
  });
  const all = await client.features();
  const feature = all.find((one) => one.name === name);
  if (!feature) {
    throw new Error(
      printable(
        `No server has the ${
          withHint(
            "labelled feature",
            name,
            all.map((one) => one.name),
          )
        }`,
      ),
    );
  }
  const place = {
    kind: feature.prefix === RUN ? "run" : "object",
    feature: name,
  } as const;
  if (place.kind === "run" && "state" in where) checkState(String(where.state));
  const gaps: SearchGap[] = [];
  if (place.kind === "run" && (where.state ?? "running") === "running") {
    await flushStarts(
      await AdminClient.of(session.node),
      feature,
      session.timeout,
    )
      .catch((error) => gaps.push({ feature: name, reason: reasonOf(error) }));
  }
  const items: Match[] = [];
  let [after, isPartial] = ["", false];
  do {
    const limit = Math.min(count - items.length, MAX_LIMIT);
    const page = await client.find(feature, where, {
      limit,
      after,
      partial: true,
    });
    items.push(...page.items.map((one) => matchOf(place, one)));
    after = page.next ?? "";
    isPartial ||= page.isPartial;
  } while (after && items.length < count);
  const unknown = Object.keys(where).find((label) =>
    !feature.names.includes(label)
  );
  if (items.length === 0 && unknown !== undefined && feature.names.length > 0) {
    console.error(
      printable(
        `Warning: no server has seen the ${
          withHint("label", unknown, feature.names)
        }`,
      ),
    );
  }
  const reason =
    `the servers have relabelled ${feature.labelled} of its ${feature.partitions} partitions`;
  const failed = isPartial ? await failedLabelsIn(client, feature) : [];
  gaps.push(...failed);
  const isRelabelling = feature.labelled < feature.partitions;
  if (isPartial && (isRelabelling || failed.length === 0)) {
    gaps.push({ feature: name, reason });
  }
  return {
    items,
    truncated: after ? [name] : [],
    gaps,
  };
}

/** Refuses a state that the index of labels lacks, as the search would find nothing. */
function checkState(state: string): void {
  const states: string[] = FILTERS.filter((one) => one !== "overdue");
  if (states.includes(state)) return;
  throw new UsageError(
    `Cannot search for the state ${quoted(state)}: pass one of ${
      states.join(", ")
    }. \`devts workflows list\` shows overdue runs`,
  );
}

function printMatches(items: readonly Match[]): void {
  printColumns(items, {
    kind: ({ kind }) => kind,
    feature: ({ feature }) => feature,
    "key or id": ({ key }) => key,
    state: ({ state }) => state ?? "",
    labels: ({ labels }) => labelsText(labels),
  });
}
