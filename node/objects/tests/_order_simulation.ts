/**
 * Nodes make series of calls without awaiting them, under the faults of `_simulation_script.ts`. Each call appends its
 * number or only reads, and returns the numbers before it. Half of the seeds have limits of a few calls.
 */
import { pause } from "@devts/routing/clock";
import {
  HistoryError,
  type Program,
  simulateStore,
  type StoreReport,
} from "../../testing.ts";
import { CALL_LIMITS, type CallLimits } from "../admission/limits.ts";
import type { KeyedObject } from "../api/keyed_object.ts";
import type { Objects, Remote } from "../api/types.ts";
import type { INHERITED, Traits } from "../built_in/traits.ts";
import type { CallOptions } from "../client/calls.ts";
import { followDisks } from "../invariants/_checks.ts";
import type { KeyStore } from "../owner/store/key_store.ts";
import { type ObjectParts, Run } from "./_simulation.ts";
import {
  CLOSE,
  FAIL_DISK,
  leaseOf,
  objectsScript,
  PARTITIONS,
  REPLICAS,
} from "./_simulation_script.ts";

/** The code under test. */
export interface OrderParts extends ObjectParts {
  readonly INHERITED: typeof INHERITED;
}

const NODES = ["n0", "n1", "n2", "n3", "n4"];
const KEYS = ["k0", "k1", "k2"];
/** Number of calls of a series. */
const CALLS = 24;
const KINDS = [
  ...["append", "append", "append", "read", "read", "read"],
  ...["keyed append", "keyed read", "async", "async", "own", "alarm"],
  ...["brief", "aborted"],
] as const;
type Kind = typeof KINDS[number];

const SMALL: CallLimits = {
  window: { min: 4, max: 16 },
  running: 2,
  stuck: 0,
  waiting: 3,
  replies: 4,
  stored: 20,
};
const COLD: Traits = {
  cold: { prefixes: ["s/"], derived: [], maxWhole: 2 ** 30, needs: () => [] },
};

/** How a call has ended. */
interface Outcome {
  readonly series: string;
  readonly n: number;
  readonly kind: Kind;
  readonly before?: readonly number[];
  readonly error?: Error & { readonly reason?: string };
}

/** The report of a run, and how its calls have ended. */
export interface OrderReport {
  readonly report: StoreReport;
  readonly outcomes: readonly Outcome[];
  /** Number of calls that have begun with only some rows in memory. */
  readonly coldCalls: number;
}

/** Runs a seed. A third of the seeds use a database, in which all rows are cold. */
export async function runOrder(
  { KeyedObject, internalObjects, INHERITED }: OrderParts,
  seed: number,
): Promise<OrderReport> {
  const hasDatabase = seed % 3 === 1;
  let run = new Run();
  let outcomes: Outcome[] = [];
  /** All that was seen of each series, and the series of each key. */
  let seen = new Map<string, (readonly number[])[]>();
  let seriesOf = new Map<string, string[]>();
  let coldCalls = 0;

  function classOf(
    { parts: { clock, wallClock } }: Program,
    all: () => Objects<List>,
  ) {
    class List extends KeyedObject {
      // A planted fault has a class `KeyStore` of its own.
      readonly #store = this.store as KeyStore;
      constructor() {
        super();
        this.#store.cold?.follow({
          loaded: () => {},
          needs: (method, [series]) =>
            method === "onAlarm" ? [] : [`s/${series}`],
        });
      }
      numbers(series: string): number[] {
        const numbers = this.store.get<number[]>(`s/${series}`) ?? [];
        if (this.#store.cold?.isPartial) coldCalls++;
        return numbers;
      }
      append(series: string, n: number): number[] {
        const before = this.numbers(series);
        this.store.set(`s/${series}`, [...before, n]);
        const { cold } = this.#store;
        if (cold && !cold.isPartial && !cold.whyNotLong) cold.begin();
        for (const name of [...this.#store.inMemory()]) cold?.evict(name);
        return before;
      }
      async appendAndWait(series: string, n: number): Promise<number[]> {
        const before = this.append(series, n);
        await pause(clock, 250, this.signal);
        return before;
      }
      appendAndCall(series: string, n: number): number[] {
        all().get(this.key).numbers(series).catch(() => {});
        return this.append(series, n);
      }
      appendAndWake(series: string, n: number): number[] {
        this.setAlarm(wallClock() + 5);
        return this.append(series, n);
      }
      override onAlarm(): void {
        this.store.set("fired", wallClock());
      }
    }
    if (hasDatabase) Object.defineProperty(List, INHERITED, { value: COLD });
    return List;
  }

  function call(
    get: (options?: CallOptions) => Remote<List>,
    { parts: { clock } }: Program,
    { series, n, kind }: Outcome,
  ): Promise<number[]> {
    const keyed = { idempotencyKey: `${series} ${n}` };
    const abort = new AbortController();
    if (kind === "aborted") clock.after(n, () => abort.abort());
    return {
      "append": () => get().append(series, n),
      "read": () => get().numbers(series),
      "keyed append": () => get(keyed).append(series, n),
      "keyed read": () => get(keyed).numbers(series),
      "async": () => get().appendAndWait(series, n),
      "own": () => get().appendAndCall(series, n),
      "alarm": () => get().appendAndWake(series, n),
      "brief": () => get({ timeout: 150 }).append(series, n),
      "aborted": () => get({ signal: abort.signal }).append(series, n),
    }[kind]();
  }

  async function look(lists: Objects<List>, key: string, series: string) {
    const numbers = await lists.get(key).numbers(series);
    seen.getOrInsert(series, []).push(numbers);
  }

  const report = await simulateStore<Objects<List>>({
    nodes: NODES.length,
    seed,
    keys: KEYS.length,
    shrinkRuns: 0,
    settle: 30_000,
    script: objectsScript(seed, NODES, KEYS),
  }, {
    start(program) {
      const { createNode, ids, id, parts } = program;
      // A failed script runs again with new machines.
      if (id === ids[0] && parts.clock.now() === 0) {
        run = new Run();
        [outcomes, seen, seriesOf] = [[], new Map(), new Map()];
        followDisks();
      }
      const lists: Objects<List> = createNode().use(
        "values",
        internalObjects(classOf(program, () => lists), {
          ...!hasDatabase && { registers: run.registers },
          copies: REPLICAS,
          timeout: 9_000,
          idle: 1_000,
          storage: hasDatabase
            ? run.databaseStorage(program, 5, "fenced")
            : run.diskOf(program, seed % 4 < 2 ? 0 : 30),
        }, {
          lease: leaseOf(seed),
          partitions: PARTITIONS,
          away: 4_000,
          calm: 1_500,
          handoff: 500,
          callLimits: seed % 2 === 0 ? SMALL : CALL_LIMITS,
        }),
      );
      run.programs.set(lists, program);
      return lists;
    },
    async write(lists, key, series) {
      const program = run.programs.get(lists);
      if (key === FAIL_DISK) run.failDisk(lists);
      if (key === CLOSE) await lists.close();
      if (!program || !KEYS.includes(key)) return;
      const { clock, random } = program.parts;
      const [ended, calls] = [outcomes, [] as Promise<unknown>[]];
      seriesOf.getOrInsert(key, []).push(series);
      for (let n = 0; n < CALLS; n++) {
        const kind = KINDS[Math.floor(random() * KINDS.length)] ?? "read";
        const made = { series, n, kind };
        calls.push(
          call((options) => lists.get(key, options), program, made).then(
            (before) => ended.push({ ...made, before }),
            (error) => ended.push({ ...made, error }),
          ),
        );
        if (random() < 0.6) continue;
        await new Promise<void>((go) => clock.after(150 * random() ** 3, go));
      }
      await Promise.all(calls);
      await look(lists, key, series);
    },
    async read(lists, key) {
      const last = seriesOf.get(key)?.slice(-4) ?? [];
      await Promise.all(last.map((series) => look(lists, key, series)));
      return undefined;
    },
    hash: (lists) =>
      lists.counters.waitingCalls > 0
        ? `${run.programs.get(lists)?.id} waits`
        : "",
    check(history) {
      const why = violation(outcomes, seen, seed % 2 === 0);
      if (why) throw new HistoryError("calls keep their order", why, history);
    },
  });
  return { report, outcomes, coldCalls };
}

/** The methods of the simulated objects. */
interface List extends KeyedObject {
  numbers(series: string): number[];
  append(series: string, n: number): number[];
  appendAndWait(series: string, n: number): Promise<number[]>;
  appendAndCall(series: string, n: number): number[];
  appendAndWake(series: string, n: number): number[];
}

/** Describes the first broken guarantee; `null` if there is none. */
function violation(
  outcomes: readonly Outcome[],
  seen: ReadonlyMap<string, (readonly number[])[]>,
  hasSmallLimits: boolean,
): string | null {
  const all = new Map(
    seen.entries().map(([series, lists]) => [series, [...lists]]),
  );
  for (const { series, n, kind, before } of outcomes) {
    if (!before) continue;
    all.getOrInsert(series, []).push(
      kind.endsWith("read") ? before : [...before, n],
    );
  }
  const longest = new Map<string, readonly number[]>();
  for (const [series, lists] of all) {
    const last = lists.reduce((a, b) => b.length > a.length ? b : a);
    longest.set(series, last);
    const isRising = last.every((n, at) => n > (last[at - 1] ?? -1));
    const other = lists.find((list) => list.some((n, at) => n !== last[at]));
    if (!isRising || other) return `${series} has ${last}, and had ${other}`;
  }
  for (const { series, n, kind, before, error } of outcomes) {
    const stored = longest.get(series) ?? [];
    const title = `call ${n} of ${series} (${kind})`;
    if (before && `${before}` !== `${stored.filter((one) => one < n)}`) {
      return `${title} saw ${before} of ${stored}`;
    }
    const deniesEffect = error?.reason === "full" ||
      /has not run|has changed nothing/.test(error?.message ?? "");
    if (deniesEffect && stored.includes(n)) {
      return `${title} has taken effect, although: ${error?.message}`;
    }
    const isHalfDone = error?.reason === "interrupted" && !deniesEffect;
    if (isHalfDone && kind !== "async") return `${title}: ${error.message}`;
    if (error?.reason === "full" && !hasSmallLimits) {
      return `${title} was refused`;
    }
  }
  return null;
}
