/** The invariants of a tree at rest, judged by what its handlers have recorded. */
import type { Job } from "@devts/devts/jobs";
import type { Run as RunRecord } from "@devts/devts/workflows";
import {
  type Guard,
  inFunction,
  isGuard,
  isWork,
  type Part,
  type Run,
  shapeOf,
  walk,
  type Work,
} from "./trees.ts";
import type { Verb, World } from "./world.ts";

/** The runs and the failed jobs at one time, by the ids of their parts. */
export interface Snapshot {
  readonly runs: ReadonlyMap<string, RunRecord<Run, void>>;
  readonly failedJobs: ReadonlyMap<
    string,
    Pick<Job<Work, boolean>, "handling">
  >;
}

/** The steps of a repair, each at rest: after the faults, after one `retryAll` of the queue, and after one retry of each root. */
export interface Repair {
  readonly before: Snapshot;
  /** Number of entries of the world at that time. */
  readonly entries: number;
  /** `null` if the repair has left out that step. */
  readonly afterJobs: Snapshot | null;
  readonly afterRoots: Snapshot;
}

export class Violation extends Error {}

export class Audit {
  readonly #tree: Run;
  readonly #world: World;
  readonly #repair: Repair;
  readonly #above: ReadonlyMap<Part, readonly Part[]>;
  readonly #parts: readonly Part[];
  /** Counts a rare state. */
  readonly #reach: (state: string) => void;

  constructor(
    tree: Run,
    world: World,
    repair: Repair,
    reach: (state: string) => void,
  ) {
    [this.#tree, this.#world, this.#repair] = [tree, world, repair];
    this.#above = new Map(walk(tree));
    this.#parts = [...this.#above.keys()];
    this.#reach = reach;
  }

  /** Checks what also holds if a restore has set the servers back, but not the world. */
  checkEnds(): void {
    const { runs, failedJobs } = this.#repair.afterRoots;
    for (const { id } of this.#parts) {
      const run = runs.get(id);
      if (run?.state === "running" || run?.state === "blocked") {
        this.#fail("a run hangs", id);
      }
      const isOwned = run?.state === "failed" && run.handling === "pending" ||
        failedJobs.get(id)?.handling === "pending";
      const parent = this.#runsAbove(this.#partOf(id)).at(-1);
      if (isOwned && parent && !this.#isPaused(parent)) {
        this.#fail("a child outlives its root", id);
      }
    }
  }

  checkAll(): void {
    for (const part of this.#parts) {
      if (isWork(part)) this.#checkWork(part);
    }
    for (const part of this.#parts) {
      if (isGuard(part)) this.#checkGuard(part);
      if (part.kind === "run") this.#checkRun(part);
    }
    this.checkEnds();
    this.#checkRetries();
    this.#count();
  }

  // The exceptions to the invariants. One more exception, a handler that outlasts `runTimeout`, is in `world.ts`.

  /** A race loser, or a branch that only sleeps or is not awaited yet, can overtake a `catch` of the same function. */
  #mayOvertake(guard: Guard, work: Work): boolean {
    const path = [...this.#between(guard, work), work];
    for (const [at, part] of path.entries()) {
      if (part.kind === "run") break;
      const branch = path[at + 1] ?? work;
      const sleeps = inFunction(branch).some(({ kind }) => kind === "sleep");
      if (part.kind === "race" || part.kind === "all" && sleeps) return true;
      if (part.kind === "later" && branch === part.parts[0]) return true;
    }
    return false;
  }

  /** Code that catches an ordinary failure, and goes on, takes over the compensations below it. So does an operator who removes a member. */
  #isTakenOver(part: Part): boolean {
    if (this.#isRemoved(part)) return true;
    const parent = this.#runsAbove(part).at(-1);
    return parent !== undefined && this.#goesOn(parent) &&
      this.#has(part, "rejects with its own failure");
  }

  /** The paused branches of such a run then go on, with their shielded steps only. */
  #mayUnwind(outer: Part, work: Work): boolean {
    const path = [...this.#between(outer, work), work];
    const at = path.slice(0, -1).findIndex((one) => this.#isTakenOver(one));
    return at >= 0 &&
      path.slice(at + 1).some((one) => "isShielded" in one && one.isShielded);
  }

  /** A function that is set aside can fail unseen. Any later step may rest on that failure, so no retry repeats it. */
  #failsAside(part: Part): boolean {
    const [first] = part.kind === "later" ? part.parts : [];
    return first !== undefined && !isWork(first) &&
      walk(first).some(([one]) => this.#has(one, "fails", "is late"));
  }

  /** A cancelled child stays failed if shielded work has failed that is no compensation, as its parent may have compensated. So does a root whose retry would restart such a child. */
  #isUnfinished(run: Part): boolean {
    const { state, steps = [] } = this.#end(run) ?? {};
    if (run.kind !== "run" || state !== "failed") return false;
    return steps.some(({ name, state }) => {
      const part = this.#partOf(name);
      if (run === this.#tree && part.kind !== "run") return false;
      const guard = this.#above.get(part)?.at(-1) ?? run;
      const isUndo = isGuard(guard) && guard.undo === part &&
        this.#has(guard, "compensates a cancel", "compensates a failure");
      return state === "failed" && "isShielded" in part && part.isShielded &&
        !isUndo;
    });
  }

  // The invariants

  #checkWork(work: Work): void {
    const { id } = work;
    if (this.#has(work, "resolves early")) {
      this.#fail("a step resolves, but its work is not complete", id);
    }
    const [effect, again] = this.#world.all(id, "works");
    if (again) this.#fail("an effect happens twice", id);
    if (!effect) return;
    // The next server needs longer to repeat a step whose result is lost.
    const isRepeated = work.kind === "do" && this.#world.all(id, "begins")
      .some(({ time }) => time > effect.time && time < effect.time + 50);
    if (isRepeated) this.#fail("a step runs again after its success", id);
    const above = this.#above.get(work) ?? [];
    const isUndo = above.some((one) => isGuard(one) && one.undo === work);
    for (const outer of above) {
      if (this.#mayUnwind(outer, work)) continue;
      if (this.#isOver(outer) && (this.#end(outer)?.ended ?? 0) < effect.time) {
        this.#fail("work follows the end of a run above it", id);
      }
      if (!isGuard(outer) || outer.undo === work) continue;
      const [undo] = this.#world.all(outer.undo.id, "begins");
      if (!undo || undo.time >= effect.time) continue;
      // A retry makes a failed compensation, although a `catch` of the same function has gone on.
      const isRetried = isUndo && this.#has(work, "fails", "is late") &&
        this.#between(outer, work).every(({ kind }) => kind !== "run");
      if (isRetried) this.#reach("a compensation follows an outer one");
      else if (this.#mayOvertake(outer, work)) {
        this.#reach("a branch overtakes");
      } else this.#fail("work follows its compensation", id);
    }
  }

  #checkGuard(guard: Guard): void {
    const { body, undo, id } = guard;
    const runs = this.#runsAbove(guard);
    const hasBegun = walk(body).some(([part]) => this.#has(part, "begins"));
    const run = runs.at(-1) ?? this.#tree;
    const isClosed = this.#isOver(run) ||
      this.#end(run)?.handling === "handled";
    if (!hasBegun || !isClosed || this.#isRemoved(run)) return;
    if (this.#has(guard, "needs no compensation")) return;
    if (!this.#has(undo, "begins")) this.#fail("a branch is dropped", id);
    if (this.#has(undo, "works")) {
      if (this.#has(undo, "fails")) this.#reach("a compensation is repeated");
      return;
    }
    const isHandled = this.#between(run, guard).some((one) =>
      isGuard(one) && this.#has(one.undo, "begins")
    );
    if (
      isHandled || this.#has(undo, "may be cancelled", "may be removed") ||
      runs.some((one) => this.#isTakenOver(one))
    ) return this.#reach("a failed compensation is taken over");
    this.#fail("a compensation is lost", undo.id);
  }

  #checkRun(run: Run): void {
    const { id, last } = run;
    const record = this.#end(run);
    const [cancel] = this.#world.all(id, "is cancelled");
    const mayBeCancelled = [...this.#runsAbove(run), run].some((one) =>
      this.#has(one, "may be cancelled")
    );
    if (
      record?.state === "done" && last?.kind === "do" && !mayBeCancelled &&
      run === this.#tree && !this.#has(last, "works")
    ) this.#fail("a run is done, but its last step has failed", id);
    const { runs } = this.#repair.before;
    const parent = runs.get(this.#runsAbove(run).at(-1)?.id ?? "");
    const step = parent?.steps.find(({ name }) => name === id);
    if (step?.state === "failed" && runs.get(id)?.state === "done") {
      this.#fail("a child is retried without its parent", id);
    }
    if (!cancel || !record) return;
    for (const part of [...inFunction(run.body), ...last ? [last] : []]) {
      if (!("isShielded" in part) || part.isShielded) continue;
      const step = record.steps.find(({ name }) => name === part.id);
      const hasBegun = this.#world.entries.some(({ id, verb, time }) =>
        id === part.id && time > cancel.time && /begins|starts/.test(verb)
      );
      if (hasBegun && step && step.started > cancel.time) {
        this.#fail("a step begins after a cancel", part.id);
      }
    }
    const isTampered = walk(run).some(([part]) =>
      isGuard(part) &&
      this.#has(part.undo, "may be cancelled", "may be removed")
    );
    const isHandled = walk(run).some(([part, above]) =>
      isGuard(part) && this.#has(part.undo, "fails", "is late") &&
      above.some((one) => isGuard(one) && this.#has(one.undo, "begins"))
    );
    const isUnfinished = walk(run).some(([part]) => this.#isUnfinished(part));
    if (this.#isPaused(run) && !isTampered && !isHandled && !isUnfinished) {
      this.#fail("one retry of the roots does not finish a cancel", id);
    }
  }

  /** Checks a tree that nothing but failures has disturbed. */
  #checkRetries(): void {
    const { before, entries, afterJobs, afterRoots } = this.#repair;
    const { id } = this.#tree;
    const isDisturbed = this.#parts.some((part) =>
      "timeout" in part && part.timeout > 0 || this.#failsAside(part) ||
      this.#has(part, "may be cancelled", "may be removed") ||
      isGuard(part) && part.kind !== "onCancel" &&
        this.#has(part, "compensates a failure")
    );
    const mayExpire = this.#world.keepRoots < 60_000;
    if (isDisturbed || mayExpire) return;
    if (before.runs.get(id)?.state !== "failed") return;
    if (afterRoots.runs.get(id)?.state !== "done") {
      this.#fail("one retry of the root does not repair it", id);
    }
    this.#reach("a retry repairs a tree");
    const hasOnlyJobs = this.#parts.every((part) =>
      part.kind !== "do" || !this.#has(part, "fails", "is late")
    );
    // A failed job expires even while it is owned. A retry of the root adds it again.
    if (!hasOnlyJobs || this.#world.keepJobs < 60_000) return;
    if (afterJobs) this.#reach("retryAll repairs a tree");
    if (afterJobs && afterJobs.runs.get(id)?.state !== "done") {
      this.#fail("one retryAll of the queue does not repair a tree", id);
    }
    const early = this.#world.entries.slice(0, entries);
    for (const part of this.#parts) {
      if (before.failedJobs.get(part.id)?.handling !== "pending") continue;
      const own = early.filter(({ id }) => id === part.id);
      const attempts = own.filter(({ verb }) => verb === "begins").length;
      const isForgotten = own.some(({ verb, detail }) =>
        verb === "is retried" && detail === `${attempts}`
      );
      if (isForgotten) this.#fail("a retry is forgotten", part.id);
    }
  }

  #count(): void {
    for (const part of this.#parts) {
      const { kind, id } = part;
      const level = kind === "run" && part === this.#tree ? "root" : kind;
      for (const { detail } of this.#world.all(id, "is cancelled")) {
        this.#reach(`a ${detail} ${level} is cancelled`);
      }
      for (const verb of ["stops", "is late", "is not removed"] as const) {
        if (this.#has(part, verb)) this.#reach(`a ${level} ${verb}`);
      }
      if (this.#isRemoved(part)) this.#reach(`a ${level} is removed`);
      if (this.#has(part, "is retried")) this.#reach(`a ${level} is retried`);
      if (this.#end(part)?.handling === "handled") {
        this.#reach("a run is handled");
      }
      const [returned] = this.#world.all(id, "returns");
      const ended = this.#isOver(part) && this.#end(part)?.ended;
      const hasRestarted = returned && ended &&
        this.#world.entries.some(({ verb, detail, time }) =>
          verb === "logs" && detail === "starts" && time > returned.time &&
          time < ended
        );
      if (hasRestarted) this.#reach("a server restarts while a run closes");
    }
  }

  // Facts

  #partOf(id: string): Part {
    return this.#parts.find((part) => part.id === id) ?? this.#tree;
  }

  #has({ id }: Part, ...verbs: Verb[]): boolean {
    return this.#world.has(id, ...verbs);
  }

  #end({ id }: Part): RunRecord<Run, void> | undefined {
    return this.#repair.afterRoots.runs.get(id);
  }

  #isOver(part: Part): boolean {
    const { state } = this.#end(part) ?? {};
    return state === "done" || state === "cancelled";
  }

  #isPaused(run: Run): boolean {
    const { state, handling } = this.#end(run) ?? {};
    return state === "failed" && handling !== "handled";
  }

  #isRemoved({ id }: Part): boolean {
    const tries = this.#world.all(id, "may be removed").length;
    return tries > this.#world.all(id, "is not removed").length;
  }

  /** Returns true if the function of a run may have gone on after an ordinary failure. */
  #goesOn(run: Run): boolean {
    return inFunction(run.body).some((part) =>
      part.kind === "race" || part.kind === "later" ||
      this.#has(part, "compensates a failure")
    );
  }

  #runsAbove(part: Part): Run[] {
    return this.#above.get(part)?.filter((one) => one.kind === "run") ?? [];
  }

  #between(outer: Part, inner: Part): readonly Part[] {
    const above = this.#above.get(inner) ?? [];
    return above.slice(above.indexOf(outer) + 1);
  }

  #fail(what: string, id: string): never {
    const { entries, form, keepRoots, keepChildren, keepJobs } = this.#world;
    const ids = new Set(this.#parts.map(({ id }) => id));
    const start = entries[0]?.time ?? 0;
    const story = entries.flatMap(({ id, verb, time, detail }, at) => {
      const isShown = ids.has(id) || verb === "logs";
      const text = /^[\da-f-]{36}$/.test(detail) ? "" : detail;
      return [
        ...at === this.#repair.entries ? ["the repair begins"] : [],
        ...isShown ? [`${time - start} ms: ${id} ${verb} ${text}`] : [],
      ];
    });
    const ends = this.#parts.flatMap((part) => {
      const { state, handling = "", ended, error, steps } = this.#end(part) ??
        {};
      return steps
        ? `${part.id} is ${state} ${handling} at ${ended && ended - start} ms ${
          error?.message ?? ""
        }: ${steps.map(({ name, state }) => `${name} ${state}`).join(", ")}`
        : [];
    });
    throw new Violation([
      `${what}: ${id} in ${shapeOf(this.#tree)}`,
      JSON.stringify({ form, keepRoots, keepChildren, keepJobs }),
      ...story,
      ...ends,
    ].join("\n  "));
  }
}
