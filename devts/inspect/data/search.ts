/** Searches all features for the dashboard. */
import { quoted, reasonOf } from "@devts/node/internal";
import {
  labelsText,
  searchOf,
  type Selection,
} from "../../admin/typed_labels.ts";
import { describeGap, search, searchWith } from "../../search/search.ts";
import type { Match, SearchResult } from "../../search/types.ts";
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
  const { items, truncated, gaps, hint } = await searchTyped(source, filter);
  const notes = [
    ...hint && items.length === 0 ? [hint] : [],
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

/** Any text can be a key or the value of a label, so the exact text is always searched for. */
async function searchTyped(
  { node }: Source,
  text: string,
): Promise<SearchResult & { readonly hint?: string }> {
  const options = { limit: PAGE, timeout: TIMEOUT, partial: true };
  let meant: Selection | string;
  try {
    meant = searchOf(text);
  } catch (error) {
    return {
      ...await search(node, text, options),
      hint: `${reasonOf(error)}.`,
    };
  }
  if (typeof meant === "string") {
    const exact = await search(node, text, options);
    return exact.items.length > 0 || meant === text
      ? exact
      : await search(node, meant, options);
  }
  const place = meant.feature ? ` in the feature ${quoted(meant.feature)}` : "";
  return {
    ...await searchWith(node, text, meant, options),
    hint: `The search was for ${labelsText(meant.where)}${place}.`,
  };
}
