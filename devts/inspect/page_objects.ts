import type { ClusterView } from "./cluster.ts";
import type { PageElements, PageNode } from "./page_elements.ts";
import type { Problem } from "./page_problems.ts";
import type { PageRows } from "./page_rows.ts";
import type { NodeView } from "./view.ts";

/** The report of one node on a class of objects. */
type Report = NodeView["objects"][number] & { readonly id: string };

/** Returns the function that shows objects, and returns the problems with them and with their storage. */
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

  function ownersOf(reports: readonly Report[]): PageNode {
    const owners = reports.filter(({ owned }) => owned > 0);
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
      isSevere: boolean,
      count: number,
      ...why: PageNode[]
    ): void => {
      if (count === 0) return;
      const which = partitions > 1
        ? `, ${count} of ${partitions} partitions`
        : "";
      problems.push({
        isSevere,
        parts: [make("b", "name", name), `${which}: `, ...why],
      });
    };
    const worst = reports.reduce((a, b) => b.ownerless > a.ownerless ? b : a);
    add(
      true,
      worst.ownerless,
      "no owner answers ",
      nodeName(worst.id),
      ", so calls wait",
    );
    for (const { id, blocked } of reports) {
      add(
        true,
        blocked,
        nodeName(id),
        " does not reach a majority of the replicas, so calls wait",
      );
    }
    if (reports.some(({ isFrozen }) => isFrozen)) {
      add(
        true,
        partitions,
        "frozen by a move or an unfinished restore, so calls are refused",
      );
    }
    add(
      false,
      sum(reports, "underReplicated"),
      "fewer replicas than configured",
    );
    return problems;
  }

  function storageProblems({ nodes }: ClusterView): Problem[] {
    const problems: Problem[] = [];
    const add = (
      isSevere: boolean,
      ids: readonly string[],
      text: string,
    ): void => {
      const [first] = ids;
      if (first === undefined) return;
      const more = ids.length > 1
        ? ` and ${counted(ids.length - 1, "more node")}`
        : "";
      problems.push({ isSevere, parts: [nodeName(first), `${more} ${text}`] });
    };
    add(
      true,
      nodes.filter(({ view }) => view?.isDatabaseDown).map(({ id }) => id),
      "cannot use the database; the last warnings have the cause",
    );
    const missing = nodes.map(({ view }) => view?.missingVoters ?? 0);
    const most = Math.max(1, ...missing);
    add(
      false,
      nodes.filter((_, at) => missing[at] === most).map(({ id }) => id),
      `cannot reach ${
        counted(most, "voter")
      }, so the cluster tolerates fewer failures`,
    );
    return problems;
  }

  return (cluster) => {
    const { nodes, queues = [], canRetry: canRead = false } = cluster;
    const byName = new Map<string, Report[]>();
    for (const { id, view } of nodes) {
      for (const one of view?.objects ?? []) {
        byName.set(one.name, [...byName.get(one.name) ?? [], { ...one, id }]);
      }
    }
    // A queue is an object, too, but has a table of its own.
    const shown = [...byName].filter(([name]) =>
      !queues.some((queue) => queue.name === name)
    );
    find("objects-section").hidden = shown.length === 0;
    table(
      "objects",
      ["objects", "partitions by owner", "in memory", "waiting calls"],
      shown.map(([name, reports]) => [
        make("b", "name", name),
        ownersOf(reports),
        rounded(sum(reports, "objects")),
        rounded(sum(reports, "waiting")),
      ]),
      "",
    );
    showLargest(shown.flatMap(([, reports]) => reports), canRead);
    rows.offer(shown.map(([name]) => name), canRead);
    return [
      ...storageProblems(cluster),
      ...[...byName].flatMap(([name, reports]) => problemsOf(name, reports)),
    ];
  };
}
