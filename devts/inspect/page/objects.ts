import type { ClusterView } from "../cluster.ts";
import type { PageElements, PageNode } from "./elements.ts";
import type { Problem } from "./problems.ts";
import type { PageRows } from "./rows.ts";
import type { NodeView } from "../view.ts";

/** The report of one node on a class of objects. */
type Report = NodeView["objects"][number] & { readonly id: string };

/** Returns the function that shows objects, and returns the problems with them and with their voters. */
export function pageObjects(
  { find, make, counted, nodeName, rounded, size, table }: PageElements,
  rows: PageRows,
): (cluster: ClusterView) => Problem[] {
  /** Number of owners that a row names. */
  const NAMED = 5;

  function sum(
    reports: readonly Report[],
    field: "objects" | "waiting" | "underReplicated",
  ): number {
    return reports.reduce((total, report) => total + report[field], 0);
  }

  function ownersOf(reports: readonly Report[], isComplete: boolean): PageNode {
    const owners = reports.filter(({ owned }) => owned > 0);
    if (owners.length === 0) {
      return isComplete
        ? make("span", "bad", "no owner")
        : make("span", "empty", "unknown");
    }
    if (owners.length > NAMED) {
      return make("span", "", counted(owners.length, "node"));
    }
    return make(
      "span",
      "owners",
      ...owners.map(({ id, owned }) =>
        make("span", "", nodeName(id), ` ${owned}`)
      ),
    );
  }

  function showLargest(reports: readonly Report[], canRead: boolean): void {
    const largest = reports.flatMap(({ id, name, largest }) =>
      largest.map(([key, length]) => ({ id, name, key, length }))
    ).sort((a, b) => b.length - a.length).slice(0, 5);
    table(
      "largest",
      ["objects", "largest keys", "owner", "size"],
      largest.map(({ id, name, key, length }) => {
        const cell = make(canRead ? "button" : "span", "key", key);
        if (canRead) cell.onclick = () => rows.open(name, key);
        return [make("b", "name", name), cell, nodeName(id), size(length)];
      }),
      "",
    );
  }

  function problemsOf(name: string, reports: readonly Report[]): Problem[] {
    const problems: Problem[] = [];
    const partitions = Math.max(...reports.map((one) => one.partitions));
    const add = (
      symptom: Problem["symptom"],
      count: number,
      ...why: PageNode[]
    ): void => {
      if (count === 0) return;
      const which = partitions > 1
        ? `, ${count} of ${partitions} partitions`
        : "";
      problems.push({
        isSevere: symptom !== "replicas",
        ...symptom && { symptom },
        parts: [make("b", "name", name), `${which}: `, ...why],
      });
    };
    const worst = reports.reduce((a, b) => b.ownerless > a.ownerless ? b : a);
    add(
      "unavailable",
      worst.ownerless,
      "no owner answers ",
      nodeName(worst.id),
      ", so calls wait",
    );
    for (const { id, blocked } of reports) {
      add(
        "unavailable",
        blocked,
        nodeName(id),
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
      sum(reports, "underReplicated"),
      "fewer replicas than configured",
    );
    const stuck = reports.reduce((total, one) => total + (one.stuck ?? 0), 0);
    if (stuck > 0) {
      const text = `: ${counted(stuck, "published item")} ${
        stuck === 1 ? "does" : "do"
      } not arrive. "devts stuck list" says why`;
      problems.push({
        isSevere: true,
        symptom: "delay",
        parts: [make("b", "name", name), text],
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
      parts: [nodeName(first.id), text],
    }];
  }

  return (cluster) => {
    const {
      nodes,
      queues = [],
      topics = [],
      workflows = [],
      canRetry: canRead = false,
    } = cluster;
    const byName = new Map<string, Report[]>();
    for (const { id, view } of nodes) {
      for (const one of view?.objects ?? []) {
        byName.set(one.name, [...byName.get(one.name) ?? [], { ...one, id }]);
      }
    }
    // These consist of objects, too, but have tables of their own.
    const features = [...queues, ...topics, ...workflows];
    const shown = [...byName].filter(([name]) =>
      !features.some((one) => one.name === name)
    );
    // A node that sends no view may own partitions.
    const isComplete = nodes.every(({ member, view }) =>
      view || member === "failed"
    );
    const unowned = shown.filter(([, reports]) =>
      isComplete && sum(reports, "waiting") > 0 &&
      reports.every(({ owned, ownerless }) => owned + ownerless === 0)
    ).map(([name, reports]): Problem => ({
      isSevere: true,
      symptom: "unavailable",
      parts: [
        make("b", "name", name),
        ` has no owner, and ${
          counted(sum(reports, "waiting"), "waiting call")
        }`,
      ],
    }));
    find("objects-section").hidden = shown.length === 0;
    table(
      "objects",
      ["objects", "partitions by owner", "in memory", "waiting calls"],
      shown.map(([name, reports]) => [
        make("b", "name", name),
        ownersOf(reports, isComplete),
        rounded(sum(reports, "objects")),
        rounded(sum(reports, "waiting")),
      ]),
      "",
    );
    showLargest(shown.flatMap(([, reports]) => reports), canRead);
    rows.offer(shown.map(([name]) => name), canRead);
    return [
      ...voterProblems(cluster),
      ...unowned,
      ...[...byName].flatMap(([name, reports]) => problemsOf(name, reports)),
    ];
  };
}
