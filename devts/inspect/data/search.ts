/** Searches all features for the dashboard. */
import { quoted } from "@devts/node/internal";
import { describeGap, search } from "../../search/search.ts";
import type { Match } from "../../search/types.ts";
import { PAGE, type Page, type Query, type Source, TIMEOUT } from "./source.ts";
import type { ShownLabels } from "./values.ts";

/** The note on a page that may lack items. */
export const PARTIAL = "Items may be missing, as not all have current labels.";

export interface MatchLine extends Omit<Match, "labels"> {
  readonly labels: ShownLabels;
}

export async function matches(
  source: Source,
  { filter }: Query,
): Promise<Page<MatchLine>> {
  const options = { limit: PAGE, timeout: TIMEOUT, partial: true };
  const { items, truncated, gaps } = await search(source.node, filter, options);
  const notes = [
    ...truncated.map((name) =>
      `${quoted(name)} has more matches: filter its page by the label.`
    ),
    ...gaps.map((gap) => `The search is incomplete: ${describeGap(gap)}.`),
  ];
  return {
    items: items.map((one) => ({
      ...one,
      labels: source.values(one.feature).labels(one.labels),
    })),
    next: null,
    note: notes.join(" "),
  };
}

/**
 * Reads a filter such as `customer=Ada Lovelace state=open`.
 *
 * @throws {TypeError} If it has another form, or a label twice.
 */
export function whereOf(filter: string): Record<string, string | true> {
  const labels = new Map<string, string | true>();
  for (const pair of filter.split(/ (?=[^\s=]+=)/).filter(Boolean)) {
    const [, name, value = ""] = /^([^=]+)=(.*)$/s.exec(pair) ?? [];
    if (name === undefined || labels.has(name)) {
      throw new TypeError("name each label once, as label=value");
    }
    labels.set(name.trim(), pair === "$error=true" || value.trim());
  }
  return Object.fromEntries(labels);
}
