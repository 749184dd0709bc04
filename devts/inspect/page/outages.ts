/** Finds the outages of a cluster, and folds the problems that follow from one under it. */
import type { ClusterView } from "../cluster.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements, PageNode } from "./elements.ts";
import { type Problem, problemItems } from "./problems.ts";

/** Time for which the failure of a node explains unanswered calls and lost events, in ms. */
const FAILOVER = 90_000;
/** Time that a node may take to notice an outage of the database, in ms. */
const NOTICE = 5_000;
/** Number of nodes that a sentence names. */
const NAMED = 3;

interface Outage {
  readonly kind: "database" | "workers" | "nodes";
  readonly isSevere: boolean;
  readonly title: readonly PageNode[];
  /** The cause, or what to do. */
  readonly details: readonly PageNode[];
  /** `true` if it no longer affects the cluster, so that a line among the problems is enough. */
  readonly isOver?: boolean;
  explains(problem: Problem): boolean;
}

/** Returns the function that shows outages. That returns the problems which none of them explains, and their number. */
export function pageOutages(
  elements: PageElements,
): (
  cluster: ClusterView,
  problems: readonly Problem[],
) => { readonly others: readonly Problem[]; readonly outages: number } {
  const { find, make, counted, named, nodeName, time } = elements;
  /** The elements of each kind of outage. They stay, so that an unfolded list stays open. */
  const shown = new Map<string, ReturnType<typeof newItem>>();
  let shownKinds = "";

  function newItem() {
    const [head, summary] = [make("div", ""), make("summary", "")];
    const list = make("ul", "problems");
    const folded = make("details", "", summary, list);
    return { item: make("li", "", head, folded), head, folded, summary, list };
  }

  function listed(ids: readonly string[]): PageNode[] {
    const all: PageNode[] = ids.slice(0, NAMED).map(nodeName);
    if (ids.length > NAMED) all.push(`${ids.length - NAMED} more`);
    return all.flatMap((one, at) =>
      at === 0 ? [one] : [at === all.length - 1 ? " and " : ", ", one]
    );
  }

  function database({ nodes, known = [] }: ClusterView): Outage | null {
    const down = nodes.flatMap(({ id, view }) =>
      view?.isDatabaseDown ? [{ id, ...view }] : []
    );
    if (down.length === 0) return null;
    const isPartial = nodes.some(({ view }) =>
      view && !view.isDatabaseDown &&
      ["web", "worker"].includes(view.profile.role)
    );
    const longest = Math.max(...down.map(({ outageTime }) => outageTime));
    const cause = down.find((one) => one.databaseError)?.databaseError;
    // Nodes that talk through the database lose each other with it.
    const failedBefore = known.filter(({ goneFor }) =>
      (goneFor ?? 0) > longest + NOTICE
    );
    return {
      kind: "database",
      isSevere: true,
      title: [
        ...isPartial || down.length === 1
          ? [...listed(down.map(({ id }) => id)), " cannot use the database"]
          : ["No server can use the database"],
        longest > 0 ? `, for ${time(longest)} now` : "",
      ],
      details: named(cause ?? "The last warnings have the cause."),
      // Handlers fail, too, if they call objects or use the database themselves.
      explains: ({ symptom, node }) =>
        symptom !== undefined && !failedBefore.some(({ id }) => id === node),
    };
  }

  function workers({ nodes, known = [] }: ClusterView): Outage | null {
    const roles = new Map(known.map(({ id, role }) => [id, role]));
    const gone = goneIn(nodes);
    const present = nodes.filter(({ id }) => !gone.includes(id));
    // A node that does not say its role may be a worker.
    const isDown = present.some(({ id }) => roles.get(id) === "web") &&
      present.every(({ id, view }) =>
        roles.get(id) === "web" ||
        roles.get(id) === "server" && view?.objects.every((one) => !one.owned)
      );
    if (!isDown) return null;
    const [last] = known.flatMap(({ id, role, goneFor }) =>
      role === "worker" && goneFor !== null ? [{ id, goneFor }] : []
    ).sort((a, b) => a.goneFor - b.goneFor);
    const how = last && gone.includes(last.id) ? "failed" : "left";
    return {
      kind: "workers",
      isSevere: true,
      title: ["No worker is running"],
      details: [
        ...last
          ? [
            "The last one, ",
            nodeName(last.id),
            `, ${how} ${time(last.goneFor)} ago. `,
          ]
          : [],
        "Web nodes own no keys, so calls, jobs, messages and runs wait. Start a server without callOnly.",
      ],
      explains: ({ symptom, node }) =>
        symptom === "link"
          ? gone.some((id) => id === node && roles.get(id) !== "web")
          : symptom !== undefined,
    };
  }

  /** Returns the nodes that have failed, or that send no view and of which others have lost the connection. */
  function goneIn(nodes: ClusterView["nodes"]): string[] {
    const answering = nodes.flatMap(({ view }) => view ?? []);
    return nodes.filter(({ id, member, view }) =>
      view === null && (member === "failed" || member === "suspect" ||
        answering.length > 0 &&
          answering.every(({ lost }) => lost.some((one) => one.id === id)))
    ).map(({ id }) => id);
  }

  function failures(
    { nodes, known = [] }: ClusterView,
    gone: readonly string[],
    problems: readonly Problem[],
  ): Outage | null {
    if (gone.length === 0) return null;
    const ages = gone.map((id) => known.find((one) => one.id === id)?.goneFor);
    const age = Math.min(...ages.map((one) => one ?? 0));
    const hasFailed = nodes.every(({ id, member }) =>
      member === "failed" || !gone.includes(id)
    );
    const has = (wanted: Problem["symptom"]): boolean =>
      problems.some(({ symptom }) => symptom === wanted);
    // A failed node stays on the page for an hour, and must not take the blame for all that happens meanwhile.
    const isRecent = age < FAILOVER;
    const isBlocking = has("unavailable") && (isRecent || has("replicas"));
    const why = nodes.flatMap(({ view }) => view?.lost ?? [])
      .find(({ id }) => gone.includes(id))?.why;
    const verb = hasFailed
      ? ` failed${age > 0 ? ` ${time(age)} ago` : ""}`
      : ` ${gone.length === 1 ? "does" : "do"} not answer`;
    const result = isBlocking
      ? "Calls wait."
      : hasFailed && !has("unavailable")
      ? "The other nodes continue."
      : "";
    return {
      kind: "nodes",
      isSevere: isBlocking || !hasFailed,
      isOver: hasFailed && !isRecent && !has("replicas"),
      title: [...listed(gone), verb],
      details: [
        ...why ? named(`${why.replace("cannot be dialled: ", "")}. `) : [],
        result,
      ],
      explains: ({ symptom, node = "" }) =>
        symptom === "link" ? gone.includes(node) : symptom === "replicas" ||
          symptom === "loss" && isRecent ||
          symptom !== undefined && isBlocking,
    };
  }

  function show(outage: Outage, results: readonly Problem[]): PageElement {
    const parts = shown.get(outage.kind) ?? newItem();
    shown.set(outage.kind, parts);
    parts.item.className = outage.isSevere ? "severe" : "";
    parts.head.replaceChildren(
      make("h2", "", ...outage.title),
      make("p", "", ...outage.details),
    );
    parts.folded.hidden = results.length === 0;
    parts.summary.textContent = counted(results.length, "consequence");
    parts.list.replaceChildren(...problemItems(elements, results));
    return parts.item;
  }

  return (cluster, problems) => {
    // Without the database, a web node may not see the workers.
    const cause = database(cluster) ?? workers(cluster);
    const gone = goneIn(cluster.nodes).filter((node) =>
      !cause?.explains({ isSevere: true, parts: [], symptom: "link", node })
    );
    const failed = failures(
      cluster,
      gone,
      problems.filter((one) => !cause?.explains(one)),
    );
    let others = problems;
    const outages: Outage[] = [];
    const items: PageElement[] = [];
    for (const outage of [cause, failed].filter((one) => one !== null)) {
      const results = others.filter(outage.explains);
      others = others.filter((problem) => !results.includes(problem));
      if (outage.isOver) {
        const parts = [...outage.title, ": ", ...outage.details];
        others = [...others, { isSevere: false, parts }];
      } else {
        outages.push(outage);
        items.push(show(outage, results));
      }
    }
    const kinds = outages.map(({ kind }) => kind).join();
    if (kinds !== shownKinds) find("outages").replaceChildren(...items);
    shownKinds = kinds;
    find("outages").hidden = outages.length === 0;
    return { others, outages: outages.length };
  };
}
