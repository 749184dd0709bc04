import type { ClusterView } from "./cluster.ts";
import type { PageElements, PageNode } from "./page_elements.ts";
import type { Problem } from "./page_problems.ts";

/** Shows queues and the owners of objects, and returns the problems with them. */
export interface PageServices {
  showQueues(cluster: ClusterView): Problem[];
  showObjects(cluster: ClusterView): Problem[];
}

/**
 * Creates these parts of the page.
 *
 * @param retry Starts a failed job again.
 */
export function pageServices(
  { find, make, nodeName, rounded, size, table }: PageElements,
  now: () => number,
  retry: (queue: string, job: string) => void,
): PageServices {
  /** Number of ended jobs of each queue at the last view. */
  const before = new Map<
    string,
    { readonly ended: number; readonly at: number }
  >();

  function rateOf(name: string, ended: number): string {
    const last = before.get(name);
    const at = now();
    before.set(name, { ended, at });
    if (last === undefined) return "…";
    return rounded(Math.max(0, ended - last.ended) / ((at - last.at) / 1_000));
  }

  function showQueues(
    { queues = [], canRetry = false }: ClusterView,
  ): Problem[] {
    find("queues-section").hidden = queues.length === 0;
    const rows = queues.map(({ name, counts }) => {
      if (counts === null) return [make("b", "name", name), "no answer"];
      const { waiting = 0, running = 0, failed = 0, ended = 0 } = counts;
      return [
        make("b", "name", name),
        rounded(waiting),
        rounded(running),
        rounded(failed),
        rateOf(name, ended),
      ];
    });
    table(
      "queues",
      ["name", "waiting", "running", "failed", "ended per second"],
      rows,
      "None.",
    );
    const failed = queues.flatMap(({ name, failed }) =>
      failed.map(({ id, error }) => {
        const button = make("button", "", "Start again");
        button.hidden = !canRetry;
        button.onclick = () => retry(name, id);
        const [reason = ""] = error.split("\n"); // without the lines of the handler
        return [make("b", "name", name), id, reason, button];
      })
    );
    table("failed", ["failed job of", "id", "error", ""], failed, "");
    return queues.filter(({ counts }) => counts === null).map(({ name }) => ({
      isSevere: true,
      parts: ["The queue ", make("b", "name", name), " does not answer"],
    }));
  }

  function showObjects({ nodes }: ClusterView): Problem[] {
    const all = nodes.flatMap(({ id, view }) =>
      (view?.objects ?? []).map((objects) => ({ id, ...objects }))
    );
    find("objects-section").hidden = all.length === 0;
    table(
      "objects",
      ["name", "node", "owns", "in memory", "calls that wait"],
      all.map(({ id, name, partitions, owned, objects, waiting }) => [
        make("b", "name", name),
        nodeName(id),
        `${rounded(owned)} of ${rounded(partitions)}`,
        rounded(objects),
        rounded(waiting),
      ]),
      "None.",
    );
    const largest = all.flatMap(({ id, name, largest }) =>
      largest.map(([key, length]) => ({ id, name, key, length }))
    ).sort((a, b) => b.length - a.length).slice(0, 10);
    table(
      "largest",
      ["largest keys of", "key", "node", "size"],
      largest.map(({ id, name, key, length }) => [
        ...[make("b", "name", name), key, nodeName(id), size(length)],
      ]),
      "",
    );
    const problem = (
      { name, partitions }: typeof all[number],
      count: number,
      ...why: PageNode[]
    ) => ({
      isSevere: true,
      parts: [
        `${count} of ${partitions} parts of the objects `,
        ...[make("b", "name", name), ...why],
      ],
    });
    return all.flatMap((one) => [
      ...one.ownerless === 0 ? [] : [problem(
        ...[one, one.ownerless] as const,
        " have no owner that answers to ",
        ...[nodeName(one.id), ": too few nodes with their copies are up"],
      )],
      ...one.blocked === 0 ? [] : [problem(
        ...[one, one.blocked] as const,
        " take no calls on ",
        ...[nodeName(one.id), ": it does not reach most of their copies"],
      )],
    ]);
  }

  return { showQueues, showObjects };
}
