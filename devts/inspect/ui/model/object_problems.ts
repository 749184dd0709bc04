/** Finds the problems of objects and their voters. Queues, topics and workflows consist of objects, too. */
import type { ClusterView } from "../../cluster.ts";
import type { FeatureLine } from "./features.ts";
import { counted, sumOf } from "./format.ts";
import type { Part, Problem } from "./problems.ts";

export function objectProblems(
  cluster: ClusterView,
  features: readonly FeatureLine[],
): Problem[] {
  // A node that sends no view may own partitions.
  const isComplete = cluster.nodes.every(({ member, view }) =>
    view || member === "failed"
  );
  return [
    ...voterProblems(cluster),
    ...isComplete ? features.flatMap(unowned) : [],
    ...features.filter(({ reports }) => reports.length > 0).flatMap(problemsOf),
  ];
}

function unowned({ kind, name, href, reports }: FeatureLine): Problem[] {
  const waiting = sumOf(reports, (one) => one.waiting);
  const isPlaced = reports.some(({ owned, ownerless }) =>
    owned + ownerless > 0
  );
  if (kind !== "objects" || waiting === 0 || isPlaced) return [];
  const text = ` has no owner, and ${counted(waiting, "waiting call")}`;
  return [{
    isSevere: true,
    symptom: "unavailable",
    parts: [{ name, href }, text],
  }];
}

function problemsOf({ name, href, reports }: FeatureLine): Problem[] {
  const problems: Problem[] = [];
  const partitions = Math.max(...reports.map((one) => one.partitions));
  const add = (
    symptom: Problem["symptom"],
    count: number,
    ...why: Part[]
  ): void => {
    if (count === 0) return;
    const which = partitions > 1
      ? `, ${count} of ${partitions} partitions`
      : "";
    problems.push({
      isSevere: symptom !== "replicas",
      ...symptom && { symptom, transient: `${symptom} ${name}` },
      parts: [{ name, href }, `${which}: `, ...why],
    });
  };
  const worst = reports.reduce((a, b) => b.ownerless > a.ownerless ? b : a);
  add(
    "unavailable",
    worst.ownerless,
    "no owner answers ",
    { node: worst.id },
    ", so calls wait",
  );
  for (const { id, blocked } of reports) {
    add(
      "unavailable",
      blocked,
      { node: id },
      " does not reach a majority of the replicas, so calls wait",
    );
  }
  if (reports.some(({ isFrozen }) => isFrozen)) {
    add(
      undefined,
      partitions,
      "frozen by a move or an unfinished restore, so calls are refused",
    );
  }
  add(
    "replicas",
    sumOf(reports, (one) => one.underReplicated),
    "fewer replicas than configured",
  );
  const stuck = sumOf(reports, (one) => one.stuck);
  if (stuck > 0) {
    const text = `: ${counted(stuck, "published item")} ${
      stuck === 1 ? "does" : "do"
    } not arrive`;
    problems.push({
      isSevere: true,
      symptom: "delay",
      parts: [{ name, href }, text],
    });
  }
  return problems;
}

function voterProblems({ nodes }: ClusterView): Problem[] {
  const most = Math.max(
    1,
    ...nodes.map(({ view }) => view?.missingVoters ?? 0),
  );
  const [first, ...others] = nodes.filter(({ view }) =>
    view?.missingVoters === most
  );
  if (first === undefined) return [];
  const more = others.length > 0
    ? ` and ${counted(others.length, "more node")}`
    : "";
  const text = `${more} cannot reach ${
    counted(most, "voter")
  }, so the cluster tolerates fewer failures`;
  return [{
    isSevere: false,
    symptom: "replicas",
    parts: [{ node: first.id }, text],
  }];
}
