/** Random trees of steps, jobs, messages and child runs. Each leaf that is no gate and no sleep books one cent. */

type LeafKind =
  | "method"
  | "publish"
  | "job"
  | "topic"
  | "message"
  | "gate"
  | "sleep"
  | "sql";

export interface Leaf {
  readonly id: string;
  readonly kind: LeafKind;
  /** `true` if a job fails while the service is down. */
  readonly isFlaky: boolean;
  readonly key: string;
  /** The timeout of its call in ms; 0 for none. */
  readonly timeout: number;
}

export interface Tree {
  readonly id: string;
  readonly kind: "run";
  /** A saga undoes its finished parts if it fails or is cancelled. Other trees wait for a retry. */
  readonly isSaga: boolean;
  readonly isParallel: boolean;
  /** `true` if it awaits parallel parts with `Promise.allSettled` instead of `Promise.all`. */
  readonly awaitsAll: boolean;
  /** `true` if its parent chooses the id of the run. */
  readonly hasId: boolean;
  readonly timeout: number;
  readonly parts: readonly Part[];
}

export type Part = Leaf | Tree;

const KINDS: readonly [LeafKind, ...LeafKind[]] = [
  "method",
  "publish",
  "job",
  "job",
  "topic",
  "message",
  "gate",
  "sleep",
];

export function pick<T>(list: readonly [T, ...T[]]): T {
  return list[Math.floor(list.length * Math.random())] ?? list[0];
}

export function treeOf(
  id: string,
  depth: number,
  isSaga: boolean,
  hasSql: boolean,
  timeout = 0,
): Tree {
  const parts = Array.from({ length: pick([2, 3]) }, (_, n): Part => {
    const timeout = isSaga ? pick([0, 0, 0, 0, 0, 0, 100, 400, 3_000]) : 0;
    if (depth > 0 && Math.random() < 0.45) {
      const isInner = isSaga || Math.random() < 0.5;
      return treeOf(`${id}_${n}`, depth - 1, isInner, hasSql, timeout);
    }
    return {
      id: `${id}_${n}`,
      kind: hasSql && Math.random() < 0.3 ? "sql" : pick(KINDS),
      isFlaky: Math.random() < 0.5,
      key: pick(["", "k"]),
      timeout,
    };
  });
  const [isParallel, hasId] = [Math.random() < 0.4, Math.random() < 0.5];
  const awaitsAll = Math.random() < 0.5;
  return {
    id,
    kind: "run",
    isSaga,
    isParallel,
    awaitsAll,
    hasId,
    timeout,
    parts,
  };
}

/** Returns the leaves that book a cent. */
export function leavesOf(part: Part): Leaf[] {
  if (part.kind === "run") return part.parts.flatMap(leavesOf);
  return part.kind === "gate" || part.kind === "sleep" ? [] : [part];
}

export function hasTimeout(part: Part): boolean {
  return part.timeout > 0 || part.kind === "run" && part.parts.some(hasTimeout);
}

export function rootOf(id: string): string {
  return id.replace(/_.*/, "");
}

/** Returns a text such as `saga(job<100 | run#(topic; gate))`. */
export function shapeOf(part: Part): string {
  const limit = part.timeout ? `<${part.timeout}` : "";
  if (part.kind !== "run") return part.kind + limit;
  const bar = part.awaitsAll ? " || " : " | ";
  const parts = part.parts.map(shapeOf).join(part.isParallel ? bar : "; ");
  const name = (part.isSaga ? "saga" : "run") + (part.hasId ? "#" : "");
  return `${name}(${parts})${limit}`;
}
