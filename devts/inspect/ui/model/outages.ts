/** Finds the outages of a cluster, and folds the problems that follow from one under it. */
import type { ClusterView } from "../../cluster.ts";
import type { KnownNode } from "../../profiles.ts";
import { time } from "./format.ts";
import type { Part, Problem } from "./problems.ts";

/** Time for which the failure of a node explains unanswered calls and lost events, in ms. */
const FAILOVER = 90_000;
/** Time that a node may take to notice an outage of the database, in ms. */
const NOTICE = 5_000;
/** Time by which a successor may start before the cluster detects the failure, in ms. */
const DETECTION = 15_000;
/** Number of nodes that a sentence names. */
const NAMED = 3;

interface Outage {
  readonly kind: "database" | "workers" | "nodes";
  readonly isSevere: boolean;
  readonly title: readonly Part[];
  /** The cause, or what to do. */
  readonly details: readonly Part[];
  /** `true` if other nodes have taken the place of the failed ones, so that nothing is left to show. */
  readonly isRepaired?: boolean;
  /** `true` if it no longer affects the cluster, so that a line among the problems is enough. */
  readonly isOver?: boolean;
  explains(problem: Problem): boolean;
}

function listed(ids: readonly string[]): Part[] {
  const all: Part[] = ids.slice(0, NAMED).map((node) => ({ node }));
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
    details: [cause ?? "The last warnings have the cause."],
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
          { node: last.id },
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

/** Returns the present node that listens at the address of another one. */
function successorAt(
  known: readonly KnownNode[],
  id: string,
): KnownNode | undefined {
  const address = known.find((one) => one.id === id)?.address;
  return known.find((one) =>
    address && one.address === address && one.id !== id && one.goneFor === null
  );
}

/**
 * Returns the gone nodes without a successor. That is a node at the same address, or one with the same role that has
 * started since the failure.
 */
function unreplaced(
  nodes: ClusterView["nodes"],
  known: readonly KnownNode[],
  gone: readonly string[],
): string[] {
  const taken = new Set(gone.map((id) => successorAt(known, id)?.id));
  const failed = gone.filter((id) => !successorAt(known, id))
    .map((id) => ({ id, ...known.find((one) => one.id === id) }))
    .sort((a, b) => (b.goneFor ?? 0) - (a.goneFor ?? 0));
  // A successor that has failed in turn needs one of its own.
  const candidates = [
    ...nodes.flatMap(({ id, view }) =>
      view
        ? {
          id,
          role: known.find((one) => one.id === id)?.role,
          age: view.uptime,
          goneFor: -1,
        }
        : []
    ),
    ...failed.map((one) => ({ ...one, age: one.joinedFor ?? Infinity })),
  ].sort((a, b) => b.age - a.age);
  // The oldest failure gets the oldest successor.
  return failed.filter(({ role, goneFor }) => {
    if (typeof goneFor !== "number") return true;
    const successor = candidates.find((one) =>
      !taken.has(one.id) && one.age < goneFor + DETECTION &&
      (one.goneFor ?? 0) < goneFor && (!role || !one.role || one.role === role)
    );
    taken.add(successor?.id);
    return !successor;
  }).map(({ id }) => id);
}

function failures(
  { nodes, known = [] }: ClusterView,
  gone: readonly string[],
  problems: readonly Problem[],
): Outage | null {
  if (gone.length === 0) return null;
  const missing = unreplaced(nodes, known, gone);
  const named = missing.length > 0 ? missing : gone;
  const ages = named.map((id) => known.find((one) => one.id === id)?.goneFor);
  const age = Math.min(...ages.map((one) => one ?? 0));
  const hasFailed = nodes.every(({ id, member }) =>
    member === "failed" || !gone.includes(id)
  );
  const has = (wanted: Problem["symptom"]): boolean =>
    problems.some(({ symptom }) => symptom === wanted);
  // A failed node stays on the page for an hour, and must not take the blame for all that happens meanwhile.
  const isRecent = age < FAILOVER;
  const isRepaired = !has("replicas") && missing.length === 0;
  const isBlocking = has("unavailable") &&
    (isRecent && missing.length > 0 || has("replicas"));
  const why = nodes.flatMap(({ view }) => view?.lost ?? [])
    .find(({ id }) => missing.includes(id))?.why;
  const verb = hasFailed
    ? ` failed${age > 0 ? ` ${time(age)} ago` : ""}`
    : ` ${named.length === 1 ? "does" : "do"} not answer`;
  const result = isBlocking
    ? "Calls wait."
    : hasFailed && !has("unavailable")
    ? "The other nodes continue."
    : "";
  return {
    kind: "nodes",
    isSevere: isBlocking || !hasFailed,
    isRepaired,
    isOver: hasFailed && !isRecent && !has("replicas"),
    title: [...listed(named), verb],
    details: [
      why ? `${why.replace("cannot be dialled: ", "")}. ` : "",
      result,
    ],
    explains: ({ symptom, node = "" }) =>
      symptom === "link" ? gone.includes(node) : symptom === "replicas" ||
        symptom === "loss" && isRecent && !isRepaired ||
        symptom !== undefined && isBlocking,
  };
}

/** The outages of a cluster, each with its consequences, and the problems that none of them explains. */
export interface Diagnosis {
  readonly outages:
    readonly (Outage & { readonly results: readonly Problem[] })[];
  readonly others: readonly Problem[];
}

export function diagnose(
  cluster: ClusterView,
  problems: readonly Problem[],
): Diagnosis {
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
  const outages: Diagnosis["outages"][number][] = [];
  for (const outage of [cause, failed].filter((one) => one !== null)) {
    const results = others.filter(outage.explains);
    others = others.filter((problem) => !results.includes(problem));
    if (outage.isRepaired) continue;
    if (outage.isOver) {
      const parts = [...outage.title, ": ", ...outage.details];
      others = [...others, { isSevere: false, parts }];
    } else outages.push({ ...outage, results });
  }
  return { outages, others };
}
