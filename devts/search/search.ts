/** Asks each feature of a cluster for a key and for the value of a label, and notes each place that it could not search. */
import type { Node } from "@devts/node";
import {
  checkOptionNames,
  type OptionNames,
  quoted,
  reasonOf,
  settledWithin,
  unlessAborted,
  unusedFeaturesOf,
} from "@devts/node/internal";
import type { Found } from "@devts/node/objects";
import {
  AdminClient,
  type Feature,
  LabelClient,
  type LabelledFeature,
  SearchError,
  whyNoLabel,
} from "@devts/node/objects/internal";
import {
  checkChoice,
  checkCount,
  checkNumber,
} from "../work/attempts/checks.ts";
import { serviceOf as workflowsOf } from "../workflows/admin/commands.ts";
import { findKey, type Place, placeOf } from "./keys.ts";
import type { Match, SearchGap, SearchOptions, SearchResult } from "./types.ts";

const WHAT = "Cannot search the cluster";
const OPTIONS: OptionNames<SearchOptions> = {
  limit: true,
  partial: true,
  timeout: true,
  signal: true,
};
/** Maximum number of matches in a feature. */
export const MAX_LIMIT = 100;
/** The text that finds the keys whose labels have failed. */
const FAILED = "$error=true";
/** Time in which a server names its unused features, in ms. */
const UNUSED_TIMEOUT = 2_000;
/** Matches the stored features that have nothing to find: topics, and the counts of rate limits. */
const UNSEARCHED = /\/(?:topic|counts|alone [^/]+)$/;

/**
 * Finds the objects, runs and jobs that have a text as their key, their id or the value of a label. `name=value` also
 * selects one label. The node needs no features of its own. Sessions and the messages of topics are not searched.
 *
 * With `partial`, it continues without a server that has been silent for a third of `timeout`. On SQLite, it
 * cannot know of a feature that no running node uses or stores.
 *
 * @example
 * ```ts ignore
 * import { search } from "@devts/devts/search";
 *
 * const mails = define.jobs("mails", (text: string) => console.log(text));
 * await app.mails.add("Thank you", { id: "order-17" });
 * const { items } = await search(node, "order-17");
 * console.log(items[0]?.feature); // prints mails
 * ```
 *
 * @returns Rejects with a {@linkcode SearchError} if matches could be missing, unless `partial` is true.
 */
export function search<E extends object>(
  node: Node<E>,
  text: string,
  options: SearchOptions = {},
): Promise<SearchResult> {
  return searchWith(node, text, null, options);
}

/** As {@linkcode search}. In a feature where no label has the text, it also finds the keys of a selection. */
export async function searchWith<E extends object>(
  node: Node<E>,
  text: string,
  selection: Selection | null,
  options: SearchOptions,
): Promise<SearchResult> {
  checkOptionNames(WHAT, options, OPTIONS);
  const { limit = 20, partial = false, timeout = 30_000 } = options;
  if (typeof text !== "string") throw new TypeError(`${WHAT}: pass a string`);
  checkCount(`${WHAT}: limit`, limit, 1);
  checkNumber(`${WHAT}: limit`, limit, 1, MAX_LIMIT);
  checkNumber(`${WHAT}: timeout`, timeout, 1, 2 ** 31 - 1, " of ms");
  checkChoice(`${WHAT}: partial`, partial, [true, false]);
  const late = new AbortController();
  const { signal } = late;
  const gaps = new Map<string, string>();
  // A search asks for features, then keys, then labels. A server that hangs in one stage must leave time for the next.
  const patience = partial ? Math.ceil(timeout / 3) : timeout;
  const onSkip = (why: string): void => void gaps.set("", gaps.get("") ?? why);
  const settings = { timeout: patience, signal, onSkip };
  const admin = await AdminClient.of(node, settings);
  const labels = await LabelClient.of(node, settings);
  const cancel = admin.scope.clock.after(
    timeout,
    () => late.abort(new Error(`a server has not answered in ${timeout} ms`)),
  );
  // Node.js would keep a part of `AbortSignal.any` for as long as the caller's signal lives.
  const abort = (): void => late.abort(options.signal?.reason);
  options.signal?.addEventListener("abort", abort);
  if (options.signal?.aborted) abort();
  const result = await new Search({
    admin,
    labels,
    text,
    selection,
    limit,
    partial,
    patience,
    signal,
    gaps,
  }).run().finally(() => {
    cancel();
    options.signal?.removeEventListener("abort", abort);
  });
  // This ends the requests for which the search has not waited.
  late.abort();
  options.signal?.throwIfAborted();
  if (partial || result.gaps.length === 0) return result;
  const causes = result.gaps.map(describeGap).join("; ");
  throw new SearchError(
    "incomplete",
    `${WHAT}: ${causes}. Pass \`partial: true\` to accept that`,
  );
}

/** Returns a clause that names a gap and its cause. */
export function describeGap({ feature, reason }: SearchGap): string {
  return `matches could be missing${
    feature && ` in ${quoted(feature)}`
  } (${reason})`;
}

/** Returns a gap if the function `labels` has failed for a key, as that key could be a match. */
export async function failedLabelsIn(
  labels: LabelClient,
  feature: LabelledFeature,
): Promise<SearchGap[]> {
  const count = await labels.count(
    feature,
    { $error: true },
    { max: 1, partial: true },
  );
  const reason =
    `its function \`labels\` has failed for some keys, which a search for '${FAILED}' lists`;
  return count > 0 ? [{ feature: feature.name, reason }] : [];
}

/** Turns the committed starts of a workflow into runs. While they wait in the outbox, they have no labels. */
export async function flushStarts(
  admin: AdminClient,
  { name, servers }: LabelledFeature,
  timeout: number,
): Promise<void> {
  const { scope } = workflowsOf(admin.scope);
  let why = "";
  for (const server of servers) {
    try {
      await scope.request(server, "flush", { workflow: name }, { timeout });
      return;
    } catch (error) {
      why = reasonOf(error);
      // Another server would wait for the same outbox.
      if (scope.members.has(server)) break;
    }
  }
  throw new Error(`starts may still wait in the outbox: ${why}`);
}

/** Returns the match for a result of the index of labels. */
export function matchOf(place: Place, { key, labels }: Found): Match {
  if (place.kind !== "run") return { ...place, key, labels };
  const { state, ...own } = labels;
  return { ...place, key, labels: own, state: String(state) };
}

function canMatch(
  { feature, where }: Selection,
  { name }: LabelledFeature,
): boolean {
  return (feature ?? name) === name &&
    Object.entries(where).every(([label, value]) =>
      value === true || !whyNoLabel(label, value)
    );
}

interface SearchContext {
  readonly admin: AdminClient;
  readonly labels: LabelClient;
  readonly text: string;
  readonly selection: Selection | null;
  readonly limit: number;
  readonly partial: boolean;
  /** Time for which it waits for a key before it turns to the labels, in ms. */
  readonly patience: number;
  readonly signal: AbortSignal;
  /** The first reason for each feature. */
  readonly gaps: Map<string, string>;
}

/** One call of {@linkcode search}. */
class Search {
  readonly #context: SearchContext;
  readonly #truncated: string[] = [];

  constructor(context: SearchContext) {
    this.#context = context;
  }

  async run(): Promise<SearchResult> {
    const { admin, labels } = this.#context;
    const [features, labelled] = await Promise.all([
      this.#orGap("", admin.features()),
      this.#orGap("", labels.features()),
    ]);
    const unserved = features && this.#orGap("", this.#noteUnserved(features));
    const items = await Promise.all(
      (features ?? []).map((one) =>
        this.#searchIn(
          one,
          labelled?.find(({ feature }) => feature === one.name),
        )
      ),
    );
    await unserved;
    const gaps = Array.from(
      this.#context.gaps,
      ([feature, reason]) => ({ feature, reason }),
    );
    return { items: items.flat(), truncated: this.#truncated.sort(), gaps };
  }

  async #searchIn(
    stored: Feature,
    labelled: LabelledFeature | undefined,
  ): Promise<Match[]> {
    const { admin, labels, text, limit, patience } = this.#context;
    const place = placeOf(stored);
    if (!place) return [];
    const flushed = labelled && place.kind === "run" &&
      this.#orGap(place.feature, flushStarts(admin, labelled, patience));
    const byKey = this.#orGap(
      place.feature,
      findKey(admin, stored, place, text),
    );
    const isLate = labelled &&
      !await settledWithin(admin.scope.clock, byKey, patience);
    if (isLate) {
      this.#note(place.feature, "the owner of that key does not answer");
    }
    const exact = isLate ? null : await byKey;
    if (!labelled) return exact ? [exact] : [];
    await flushed;
    const [own, found] = await Promise.all([
      exact && this.#orGap(place.feature, labels.labelsOf(labelled, text)),
      this.#orGap(place.feature, this.#byLabel(labelled)),
      text !== FAILED && this.#orGap(place.feature, this.#noteFailed(labelled)),
    ]);
    const matches = new Map<string, Match>();
    if (exact) {
      matches.set(text, {
        ...exact,
        labels: own ? matchOf(place, own).labels : {},
      });
    }
    for (const one of found ?? []) {
      if (!matches.has(one.key)) matches.set(one.key, matchOf(place, one));
    }
    if (matches.size > limit) this.#truncated.push(place.feature);
    return [...matches.values()].slice(0, limit);
  }

  /** Returns the newest keys with the text in a label: more than `limit`, if there are that many. */
  async #byLabel(feature: LabelledFeature): Promise<Found[]> {
    const { labels, text, selection, limit, partial } = this.#context;
    const options = { limit: limit + 1, partial };
    const [, name = "", value = ""] = /^(\w+)=(.*)$/s.exec(text) ?? [];
    const pages = await Promise.all([
      labels.withValue(feature, text, options),
      ...text === FAILED
        ? [labels.find(feature, { $error: true }, options)]
        : [],
      ...whyNoLabel(name, value)
        ? []
        : [labels.find(feature, { [name]: value }, options)],
    ]);
    // The other pages are also partial if labels have failed, which is a gap of its own.
    if (pages[0].isPartial) {
      this.#note(feature.name, "the servers are still relabelling it");
    }
    const found = pages.flatMap(({ items }) => items);
    if (found.length === 0 && selection && canMatch(selection, feature)) {
      return [...(await labels.find(feature, selection.where, options)).items];
    }
    return found.sort((a, b) => b.time - a.time);
  }

  async #noteFailed(feature: LabelledFeature): Promise<void> {
    for (const gap of await failedLabelsIn(this.#context.labels, feature)) {
      this.#note(gap.feature, gap.reason);
    }
  }

  /** Notes the stored features whose servers are all down, or that are retired. */
  async #noteUnserved(served: readonly Feature[]): Promise<void> {
    const { admin } = this.#context;
    const [stored, unused] = await Promise.all([
      admin.stored(),
      unusedFeaturesOf(admin.scope).all(UNUSED_TIMEOUT),
    ]);
    const known = new Set(served.map(({ name }) => name));
    // `stored` names all rows of the outbox as those of a queue, also if they wait for a topic or a workflow.
    const outboxes = new Set(
      served.map(({ name }) => name.replace(/\/(?:topic|workflow)$/, "/jobs")),
    );
    const names = [
      ...unused.flatMap(({ kind, name }) => kind === "state" ? [] : name),
      ...stored.filter((name) => !outboxes.has(name)),
    ];
    for (const name of names) {
      if (known.has(name) || UNSEARCHED.test(name)) continue;
      this.#note(
        name.replace(/\/(?:jobs|workflow)$/, ""),
        "it has stored data, but no running server uses it; see `devts features list`",
      );
    }
  }

  /** Resolves to `null` after it has noted a failure. */
  #orGap<T>(feature: string, work: Promise<T>): Promise<T | null> {
    return unlessAborted(work, this.#context.signal).catch((error) => {
      this.#note(feature, reasonOf(error));
      return null;
    });
  }

  #note(feature: string, reason: string): void {
    const { gaps } = this.#context;
    if (!gaps.has(feature)) gaps.set(feature, reason);
  }
}

/** A search by labels as people type them, in one feature or in all. */
interface Selection {
  readonly feature: string | undefined;
  readonly where: Record<string, string | true>;
}
