/** Random programs: trees of runs, whose functions combine steps and jobs, and compensate. */
import { pick } from "../compositions/trees.ts";

/** A step or a job with one effect. */
export interface Work {
  readonly kind: "do" | "job";
  readonly id: string;
  /** Duration of its handler, in ms. */
  readonly time: number;
  /** Number of its first attempts that fail, unless the outage ends before. */
  readonly failures: number;
  /** `true` if its handler returns without the effect once its signal has aborted. */
  readonly readsSignal: boolean;
  readonly isShielded: boolean;
  /** The timeout of the step of a job, in ms; 0 for none. */
  readonly timeout: number;
}

export interface Sleep {
  readonly kind: "sleep";
  readonly id: string;
  readonly time: number;
}

/** `later` starts its first part, awaits the second, and then the first. `allSettled` throws its first rejection. */
export interface Group {
  readonly kind: "sequence" | "all" | "allSettled" | "race" | "later";
  readonly id: string;
  readonly parts: readonly Part[];
}

/** A `try` with a compensation. `onCancel` compensates only for an `AbortError`. */
export interface Guard {
  readonly kind: "rethrow" | "swallow" | "onCancel" | "finally";
  readonly id: string;
  readonly body: Part;
  readonly undo: Work;
}

export interface Run {
  readonly kind: "run";
  readonly id: string;
  readonly body: Part;
  /** A last step, which the function does not await. */
  readonly last?: Work;
  readonly isShielded: boolean;
  readonly timeout: number;
}

export type Part = Work | Sleep | Group | Guard | Run;

/** The faults of a tree: its jobs fail, it is cancelled and compensations fail, or anything. */
export type Theme = "outage" | "cancel" | "anything";

const chance = (share: number): boolean => Math.random() < share;

export function treeOf(id: string, theme: Theme): Run {
  let count = 0;
  const next = (): string => `${id}_${++count}`;
  const isOutage = theme === "outage";
  const timeout = (): number =>
    !isOutage && chance(0.15) ? pick([100, 600, 2_000]) : 0;

  function work(kind: Work["kind"], isUndo = false): Work {
    const risk = {
      outage: kind === "job" ? 0.5 : 0,
      cancel: isUndo ? 0.4 : 0.05,
      anything: 0.25,
    };
    return {
      kind,
      id: next(),
      time: pick([0, 30, 300, 1_500]),
      failures: chance(risk[theme]) ? pick([1, 100]) : 0,
      readsSignal: chance(0.4),
      isShielded: isUndo || chance(0.12),
      timeout: kind === "job" && !isUndo ? timeout() : 0,
    };
  }

  function step(depth: number): Part {
    if (depth > 0 && count < 14 && chance(0.45)) {
      const [isShielded, limit] = [chance(0.1), timeout()];
      return { ...run(next(), depth - 1), isShielded, timeout: limit };
    }
    return chance(0.15)
      ? { kind: "sleep", id: next(), time: pick([200, 2_500]) }
      : work(pick(["do", "job"]));
  }

  function guarded(share: number, body: Part): Part {
    if (!chance(share)) return body;
    const kind = isOutage
      ? "onCancel"
      : pick<Guard["kind"]>(["rethrow", "swallow", "onCancel", "finally"]);
    const undo = work(pick(["do", "do", "job"]), true);
    return { kind, id: next(), body, undo };
  }

  function group(depth: number, isInner: boolean): Part {
    const kind = pick<Group["kind"]>(
      isInner
        ? ["sequence", "sequence", "sequence", "all", "race"]
        : ["sequence", "all", "all", "allSettled", "race", "later"],
    );
    const branch = (): Part =>
      guarded(0.3, !isInner && chance(0.35) ? group(depth, true) : step(depth));
    return { kind, id: next(), parts: [branch(), branch()] };
  }

  function run(id: string, depth: number): Run {
    const body = guarded(0.6, chance(0.75) ? group(depth, false) : step(depth));
    const last = chance(0.12) && { last: work(pick(["do", "do", "job"])) };
    return { kind: "run", id, body, ...last, isShielded: false, timeout: 0 };
  }

  return run(id, pick([1, 2, 2, 3]));
}

export function isWork(part: Part): part is Work {
  return part.kind === "do" || part.kind === "job";
}

export function isGuard(part: Part): part is Guard {
  return "undo" in part;
}

function partsOf(part: Part): readonly Part[] {
  if (part.kind === "run") return [part.body, ...part.last ? [part.last] : []];
  if (isGuard(part)) return [part.body, part.undo];
  return "parts" in part ? part.parts : [];
}

/** Yields a part and all below it, each with the parts above it, the outermost first. */
export function* walk(
  part: Part,
  above: readonly Part[] = [],
): Generator<[Part, readonly Part[]]> {
  yield [part, above];
  for (const inner of partsOf(part)) yield* walk(inner, [...above, part]);
}

/** Returns a part and those below it in the same function. That includes child runs, but not their parts. */
export function inFunction(part: Part): Part[] {
  return [
    part,
    ...part.kind === "run" ? [] : partsOf(part).flatMap(inFunction),
  ];
}

/** Returns a text such as `run(rethrow3(job1<100, shielded do2))`, with the ends of the ids. */
export function shapeOf(part: Part): string {
  const inner = partsOf(part).map(shapeOf).join(", ");
  return [
    "isShielded" in part && part.isShielded ? "shielded " : "",
    part.kind + (part.id.split("_")[1] ?? ""),
    inner && `(${inner})`,
    "timeout" in part && part.timeout ? `<${part.timeout}` : "",
  ].join("");
}
