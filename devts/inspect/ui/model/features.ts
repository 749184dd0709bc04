/** Gives each feature its figures: a rate, a backlog and its failures. */
import { noteOf } from "../../../admin/columns.ts";
import type { ClusterView } from "../../cluster.ts";
import type { NodeView, Totals } from "../../view.ts";
import { sumOf } from "./format.ts";
import type { Rates } from "./rates.ts";
import { hrefOf, type Kind } from "./routes.ts";

/** The report of one node on the objects of a feature. */
export type Report = NodeView["objects"][number] & { readonly id: string };

/** A number, or nothing if it is unknown. */
type Figure = number | null | undefined;
type Counter = Exclude<keyof Totals, "name">;

export interface FeatureLine {
  readonly kind: Kind;
  readonly name: string;
  readonly href: string;
  /** Such as "paused" or "no server"; mostly empty. */
  readonly note: string;
  /** The figures by their headings. */
  readonly figures: Readonly<Record<string, Figure>>;
  readonly reports: readonly Report[];
}

/** The headings of the figures that should be 0. */
export const FAILURES: readonly string[] = [
  "failed",
  "blocked",
  "overdue",
  "dead letters",
  "stuck items",
];

/** Returns the features of all kinds. */
export function featuresOf(cluster: ClusterView, rates: Rates): FeatureLine[] {
  const { nodes, queues = [], topics = [], workflows = [] } = cluster;
  const reports = nodes.flatMap(({ id, view }) =>
    view?.objects.map((one) => ({ ...one, id })) ?? []
  );
  const totals = nodes.flatMap(({ id, view }) =>
    view?.totals.map((one) => ({ ...one, id, at: view.uptime })) ?? []
  );
  const of = <T extends { name: string }>(all: T[], name: string): T[] =>
    all.filter((one) => one.name === name);
  const total = (name: string, counter: Counter): Figure => {
    const all = of(totals, name);
    return all.length > 0 ? sumOf(all, (one) => one[counter]) : null;
  };
  const rate = (name: string, counter: Counter): Figure => {
    const all = of(totals, name).flatMap((one) =>
      rates.of([counter, one.id, name], one[counter] ?? 0, one.at) ?? []
    );
    return all.length > 0 ? sumOf(all, Number) : null;
  };
  const line = (
    kind: Kind,
    name: string,
    note: string,
    figures: FeatureLine["figures"],
  ): FeatureLine => {
    const own = of(reports, name);
    const left = total(name, "unlabelledPartitions");
    const progress = left
      ? `relabelling, ${left} of ${own[0]?.partitions} partitions left`
      : "";
    return {
      kind,
      name,
      href: hrefOf(kind, name),
      note: note || progress,
      figures,
      reports: own,
    };
  };
  const builtIn = [
    ...workflows.map(({ name, hasServer, health }) =>
      line("workflows", name, noteOf(hasServer, health), {
        "runs/s": rate(name, "doneRuns"),
        overdue: health?.overdue,
        blocked: health?.blocked,
        failed: health?.failed,
        "done since start": total(name, "doneRuns"),
      })
    ),
    ...queues.map(({ name, counts, stats, outbox }) =>
      line(
        "queues",
        name,
        stats?.paused ? "paused" : noteOf(!outbox?.isOrphaned, counts),
        {
          "jobs/s": counts && rates.of(["queue", name], counts["ended"] ?? 0),
          ready: counts &&
            Math.max(0, (counts["waiting"] ?? 0) - (stats?.delayed ?? 0)),
          running: counts?.["running"],
          failed: counts?.["failed"],
          done: counts?.["done"],
        },
      )
    ),
    ...topics.map(({ name, hasServer, stats }) =>
      line("topics", name, noteOf(hasServer, stats), {
        "messages/s": stats && rates.of(["topic", name], stats.end),
        lag: stats && Math.max(0, ...stats.consumers.map(({ lag }) => lag)),
        "dead letters": stats && sumOf(stats.consumers, ({ failed }) => failed),
        published: stats?.end,
      })
    ),
  ];
  const others = [...new Set(reports.map(({ name }) => name))].filter((name) =>
    of(builtIn, name).length === 0
  );
  return [
    ...builtIn,
    ...others.sort().map((name) =>
      line("objects", name, "", {
        "calls/s": rate(name, "calls"),
        "waiting calls": sumOf(of(reports, name), (one) => one.waiting),
        "stuck items": sumOf(of(reports, name), (one) => one.stuck),
        "in memory": sumOf(of(reports, name), (one) => one.objects),
      })
    ),
  ];
}
