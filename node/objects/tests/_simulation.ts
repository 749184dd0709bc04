/**
 * Objects on simulated nodes, with partitions, crashes, pauses, machines that sleep, packet loss, disks that
 * fail or are lost, and clocks that differ. Each write also returns the value before it. All results must be
 * linearizable, and all alarms must fire. Applications on all nodes watch the keys: they must learn of each write
 * once, or begin again with a state that shows it.
 */
import { seededRandom } from "@devts/routing/testing";
import {
  type History,
  HistoryError,
  type Program,
  simulateStore,
  type StoreReport,
} from "../../testing.ts";
import { memoryRegisters } from "../../coordination/memory.ts";
import { MemoryDatabase } from "../../database/_memory.ts";
import { databaseStorage } from "../../database/connection.ts";
import { withRandomReads } from "../../storage/random_reads.ts";
import type { Storage } from "../../storage/types.ts";
import { checkWriteOrder } from "./_write_order.ts";
import {
  ALARM,
  CLOSE,
  DELETE,
  DELETED,
  FAIL_DISK,
  leaseOf,
  LOSE_DISK,
  objectsScript,
  PARTITIONS,
  REPLICAS,
} from "./_simulation_script.ts";
import { SleepingClock } from "./_sleeping_clock.ts";
import { type Replaced, Watchers } from "./_simulation_watchers.ts";
import type { KeyedObject } from "../api/keyed_object.ts";
import type { DefinedRules } from "../built_in/defined_rules.ts";
import { followDisks } from "../invariants/_checks.ts";
import type { internalObjects } from "../objects.ts";
import type { Objects } from "../api/types.ts";

/** The code under test. */
export interface ObjectParts {
  readonly KeyedObject: typeof KeyedObject;
  readonly internalObjects: typeof internalObjects;
  /** Runs on a storage that all nodes share, in place of disks. `"slow"` delays some commits, and `"unfenced"` plants a fault in it. */
  readonly database?: "fenced" | "slow" | "unfenced";
  /** With these two, the class declares its rows. Each write then follows two changes that must be undone. */
  readonly DEFINED?: symbol;
  readonly READ_ONLY?: object;
}

/** Returns true for a module with objects, such as one with a planted fault. */
export function hasParts(module: object): module is ObjectParts {
  return "KeyedObject" in module && "internalObjects" in module;
}

const NAME = "values";
const NODES = ["n0", "n1", "n2", "n3", "n4"];
const KEYS = ["k0", "k1", "k2"];
/** Time that each write takes on a slow disk, in ms. */
const SLOW = 30;
/** Maximum number of rows of a key. */
const ROWS = 3;
/** Time for which a disk fails, in ms. */
const FAILURE = 700;
/** Time for which a node cannot reach a database, in ms. Its heartbeats expire meanwhile. */
const CUT_OFF = 5_000;
/** Time until an alarm, in ms. */
const ALARM_DELAY = 2_000;

/** All rows are written in version 1, so none may pass through the migration. */
const RULES: DefinedRules = {
  run: (_, code) => code(),
  rows: {
    of: () => ({ migrations: [() => ["", "migrated"]], parse: (row) => row }),
    hasPrefix: () => true,
  },
};

/** State that the nodes of a run share. */
export class Run {
  readonly registers = memoryRegisters();
  /** The simulated processes of the objects. */
  readonly programs = new WeakMap<object, Program>();
  readonly watchers = new WeakMap<object, Watchers>();
  /** Events that have not followed the last one. */
  readonly misplaced: string[] = [];
  /** The value before each acknowledged write. */
  readonly before = new Map<string, string>();
  /** Keys whose alarm was set, and those whose alarm has fired. */
  readonly alarms = new Set<string>();
  readonly fired = new Set<string>();
  /** Number of times that an alarm was missing when the nodes were compared. */
  hashes = 0;
  /** Nodes whose disks fail now. */
  readonly #failing = new Set<string>();
  /** `true` once `DELETED` was written. */
  isWritten = false;
  /** Number of the disk of each node that has lost one. */
  readonly #disks = new Map<string, number>();
  /** The node whose lost replicas are not replaced yet. */
  #incomplete = "";
  #database: MemoryDatabase | null = null;

  /** Returns the storage that all nodes share. A node whose disk fails cannot reach it. */
  databaseStorage(
    { id, parts }: Program,
    latency: number,
    kind: ObjectParts["database"],
  ): Storage {
    const database = this.#database ??= new MemoryDatabase(
      parts.clock,
      latency,
    );
    if (kind === "unfenced") database.faults.add("checks no fences");
    if (kind === "slow") {
      database.slowsAt ??= seededRandom(Math.floor(2 ** 31 * parts.random()));
    }
    database.cutOff.delete(id);
    return databaseStorage("test", (context) => database.connect(context));
  }

  /** Lets a node start with an empty disk, unless replicas of another one are still lost. */
  loseDisk(values: object): void {
    const id = this.programs.get(values)?.id;
    if (id === undefined || this.#incomplete !== "") return;
    this.#incomplete = id;
    this.#disks.set(id, (this.#disks.get(id) ?? 0) + 1);
  }

  /** Lets the disk of a node fail for a time, or until it restarts. */
  failDisk(values: object): void {
    const program = this.programs.get(values);
    if (!program) return;
    const failing = this.#database?.cutOff ?? this.#failing;
    failing.add(program.id);
    program.parts.clock.after(
      this.#database ? CUT_OFF : FAILURE,
      () => failing.delete(program.id),
    );
  }

  /** Returns the disk of a node, on which each write takes a time in ms. */
  diskOf({ id, storage, parts }: Program, time: number): Storage {
    const { clock } = parts;
    const disk = this.#disks.get(id) ?? 0;
    this.#failing.delete(id);
    return {
      open: async ({ cluster, name }) => {
        const table = await storage.open({ cluster, name: `${name} ${disk}` });
        const commit: typeof table.commit = async (rows) => {
          await new Promise<void>((done) => void clock.after(time, done));
          await table.commit(rows);
        };
        const written = { commit, read: () => table.read() };
        const close = (): Promise<void> => table.close();
        // Voters with a failed disk have to restart.
        if (name !== NAME) return { ...written, close };
        const rows = await withRandomReads({ ...written, close });
        const use = <T>(work: () => Promise<T>): Promise<T> =>
          this.#failing.has(id)
            ? Promise.reject(new Error("the disk fails"))
            : work();
        return {
          read: written.read,
          close,
          commit: (changes) => use(() => rows.commit(changes)),
          get: (keys) => use(() => rows.get(keys)),
          list: (...range) => use(() => rows.list(...range)),
        };
      },
    };
  }

  /** Lets other nodes lose their disks once this one has its replicas again. */
  repair(id: string, ready: Promise<void>): void {
    if (id !== this.#incomplete) return;
    ready.then(() => this.#incomplete = "", () => {});
  }
}

/** Runs a seed. Half of the seeds use voters, the others registers that always answer. */
export async function runObjects(
  { KeyedObject, internalObjects, database, DEFINED, READ_ONLY }: ObjectParts,
  seed: number,
  shrinkRuns = 0,
  script = objectsScript(seed, NODES, KEYS),
): Promise<StoreReport> {
  /** Keeps its last values in several rows, so that a replica which lacks some has another value. */
  class Value extends KeyedObject<Replaced> {
    #cached = this.read();
    refuse(): void {
      this.write("undone");
      throw new Error("refused");
    }
    write(value: string): string {
      const before = this.#cached ?? "";
      this.#cached = value;
      this.store.append("", [before, value]);
      const [oldest, ...others] = this.store.entries();
      if (oldest && others.length >= ROWS) this.store.delete(oldest[0]);
      this.emit([before, value]);
      return before;
    }
    read(): string | undefined {
      let last: string | undefined;
      for (const [before, value] of this.store.list<[string, string]>()) {
        if (last !== undefined && last !== before) return "a part";
        last = value;
      }
      return last;
    }
    delete(): void {
      this.store.clear();
      this.#cached = undefined;
    }
    override onWatch(): string {
      return this.read() ?? "";
    }
    wake(at: number): void {
      this.setAlarm(at);
    }
    override onAlarm(): void {
      run.fired.add(this.key);
    }
  }
  if (DEFINED) Object.defineProperty(Value, DEFINED, { value: RULES });
  let run = new Run();
  return await simulateStore<Objects<Value>>({
    nodes: NODES.length,
    seed,
    keys: KEYS.length + 1,
    shrinkRuns,
    // An alarm may be set by a clock that is a minute ahead.
    settle: 90_000,
    script,
  }, {
    start(program) {
      const { createNode, ids, id, parts } = program;
      // A failed script, and some others, run again with new machines.
      if (id === ids[0] && parts.clock.now() === 0) {
        run = new Run();
        followDisks();
      }
      const decide = seed % 2 === 0
        ? { voters: ids.slice(0, 3) }
        : { registers: run.registers };
      const clock = seed % 5 === 2
        ? new SleepingClock(parts.clock)
        : parts.clock;
      const values = createNode({ clock }).use(
        NAME,
        internalObjects(Value, {
          ...!database && decide,
          copies: REPLICAS,
          timeout: 9_000,
          idle: 2_000,
          storage: database
            ? run.databaseStorage(
              program,
              seed % 4 === 0 ? 1 : SLOW / 2,
              database,
            )
            : run.diskOf(program, seed % 4 === 0 ? 0 : SLOW),
        }, {
          lease: leaseOf(seed),
          partitions: PARTITIONS,
          away: 4_000,
          calm: 1_500,
          handoff: 500,
        }),
      );
      run.programs.set(values, program);
      const { misplaced } = run;
      run.watchers.set(
        values,
        new Watchers({
          keys: KEYS,
          watch: (key, handler) => values.watch(key, handler),
          fail: (message) => misplaced.push(`${id}: ${message}`),
        }),
      );
      run.repair(id, values.ready);
      return values;
    },
    async write(values, key, value) {
      run.watchers.get(values)?.come(key);
      if (DEFINED && KEYS.includes(key)) {
        values.get(key).refuse().catch(() => {});
        values.get(key, READ_ONLY).write("by a read").catch(() => {});
      }
      if (key === LOSE_DISK) run.loseDisk(values);
      else if (key === FAIL_DISK) run.failDisk(values);
      else if (key === ALARM) {
        const name = `${ALARM} ${value}`;
        const now = run.programs.get(values)?.parts.wallClock() ?? 0;
        await values.get(name).wake(now + ALARM_DELAY);
        run.alarms.add(name);
      } else if (key === CLOSE) await values.close();
      else if (key === DELETED) {
        await values.get(key, { timeout: 1_000 }).write(value);
        run.isWritten = true;
      } else if (key === DELETE) {
        if (!run.isWritten) throw new Error("the key was not written");
        await values.get(DELETED, { timeout: 1_000 }).delete();
      } else run.before.set(value, await values.get(key).write(value));
    },
    read: (values, key) => values.get(key, READ_ONLY).read(),
    hash(values) {
      if (values.counters.waitingCalls > 0) {
        return `${run.programs.get(values)?.id} waits`;
      }
      if (!run.alarms.isSubsetOf(run.fired)) return `alarms ${++run.hashes}`;
      return run.watchers.get(values)?.seen ?? "";
    },
    check(history) {
      const [first] = run.misplaced;
      if (first !== undefined) {
        throw new HistoryError("events follow each other", first, history);
      }
      const values = history.filter(({ key }) => KEYS.includes(key));
      checkWriteOrder(values, run.before);
      checkDeleted(history);
    },
  });
}

/** @throws {HistoryError} If `DELETED` had a value after it was deleted. */
function checkDeleted(history: History): void {
  const deleted = history.find(({ key, outcome }) =>
    key === DELETE && outcome === "ok"
  );
  if (!deleted) return;
  const end = deleted.returned ?? Infinity;
  const wrong = history.filter(({ key, kind, value, invoked }) =>
    key === DELETED && kind === "read" && value !== undefined && invoked > end
  );
  if (wrong.length === 0) return;
  const rule = "a deleted key stays deleted";
  throw new HistoryError(rule, rule, [deleted, ...wrong]);
}
