/** Reads objects for the dashboard, from their owners. No method runs. */
import { quoted } from "@devts/node/internal";
import {
  type Feature,
  type LabelledFeature,
  pageOfKeys,
  readDetails,
  readRows,
  type WaitingItem,
} from "@devts/node/objects/internal";
import { PAGE, type Page, type Query, Refusal, type Source } from "./source.ts";
import { whereOf } from "../../admin/typed_labels.ts";
import { PARTIAL } from "./search.ts";
import type { ShownLabels } from "./values.ts";

/** Number of rows on a page. */
const ROWS = 50;

/** Some rows of an object. */
export interface RowsView {
  /** Time of the alarm, in ms since 1970. */
  readonly alarm: number | null;
  /** The names, and the values as JSON. Long values are cut short. Only rows with migrations have a version. */
  readonly rows:
    readonly (readonly [name: string, value: string, version?: number])[];
  /** The `after` of the next page; `null` if there is none. */
  readonly next: string | null;
}

export interface ObjectStory extends RowsView {
  readonly labels: ShownLabels;
  /** `null` while the feature is frozen. */
  readonly details: {
    readonly log: readonly (readonly [position: number, data: string])[];
    readonly outbox: readonly WaitingItem[];
  } | null;
}

/** An object in a list. */
export interface ObjectLine {
  readonly key: string;
  readonly labels: ShownLabels;
}

/** An item that an object cannot send. */
export type StuckLine = Readonly<
  Record<"id" | "key" | "target" | "error", string>
>;

/** Reads the rows of an object that follow a name. */
export async function rows(
  source: Source,
  { name, id, after }: Query,
): Promise<RowsView> {
  const feature = await source.objects(name);
  // They have the data of jobs and runs under other names than `redact` expects.
  if (source.redact && feature.methods === null) {
    throw new Refusal(
      403,
      `The rows of ${quoted(name)} are internal, and cannot be redacted.`,
    );
  }
  const values = source.values(feature.name);
  const options = { after: after || null, count: ROWS };
  const { alarm, rows, next } = await readRows(
    await source.admin(),
    feature,
    id,
    options,
  );
  return {
    alarm,
    next,
    rows: rows.map((
      [row, value, ...version],
    ) => [row, values.of(row, value), ...version]),
  };
}

export async function object(
  source: Source,
  query: Query,
): Promise<ObjectStory> {
  const feature = await source.objects(query.name);
  const values = source.values(feature.name);
  const [page, details, labels] = await Promise.all([
    rows(source, query),
    source.admin().then((admin) => readDetails(admin, feature, query.id)),
    labelledOf(source, feature).then((one) => labelsOf(source, one, query.id)),
  ]);
  return {
    ...page,
    // The stored alarm may be that of the outbox.
    ...details && { alarm: details.alarm || null },
    labels,
    details: details && {
      log: details.log.map(([at, data]) => [at, values.of("data", data)]),
      outbox: details.outbox.map((item) => ({
        ...item,
        error: values.text("error", item.error),
      })),
    },
  };
}

/** Lists the objects with the labels in `filter`, or else those whose keys begin with it. */
export async function objects(
  source: Source,
  { name, filter, after }: Query,
): Promise<Page<ObjectLine>> {
  const feature = await source.objects(name);
  const labelled = await labelledOf(source, feature);
  if (labelled && filter.includes("=")) {
    const options = { limit: PAGE, after, partial: true };
    const { items, next, isPartial } = await (await source.labels()).find(
      labelled,
      whereOf(filter),
      options,
    );
    return {
      items: items.map(({ key, labels }) => ({
        key,
        labels: source.values(labelled.name).labels(labels),
      })),
      next,
      ...isPartial && { note: PARTIAL },
    };
  }
  const options = { prefix: filter, after: after || null, count: PAGE };
  const { keys, next } = await pageOfKeys(
    await source.admin(),
    feature,
    options,
  );
  const items = await Promise.all(
    keys.map(async (key) => ({
      key,
      labels: await labelsOf(source, labelled, key),
    })),
  );
  return { items, next };
}

/** Lists the oldest items of a feature that their targets do not take. */
export async function stuck(
  source: Source,
  { name }: Query,
): Promise<StuckLine[]> {
  const values = source.values(name);
  return (await (await source.admin()).stuck())
    .filter((item) => `${item.source}/`.startsWith(`${name}/`))
    .map(({ id, key, target, error }) => ({
      id,
      key,
      target,
      error: values.text("error", error),
    }));
}

async function labelledOf(
  source: Source,
  { name }: Feature,
): Promise<LabelledFeature | undefined> {
  const all = await (await source.labels()).features();
  return all.find(({ feature }) => feature === name);
}

async function labelsOf(
  source: Source,
  feature: LabelledFeature | undefined,
  key: string,
): Promise<ShownLabels> {
  if (!feature) return [];
  const found = await (await source.labels()).labelsOf(feature, key);
  return source.values(feature.name).labels(found?.labels);
}
