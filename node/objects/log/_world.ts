/** Servers with diaries in virtual time, on a database or on disks. Contains no tests. */
import { fail } from "@std/assert";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { MemoryDatabase } from "../../database/_memory.ts";
import { databaseStorage } from "../../database/connection.ts";
import { Node } from "../../node.ts";
import { Disk } from "../../sim/disk.ts";
import { simulatedParts } from "../../testing.ts";
import { Log } from "../../tests/_support.ts";
import { KeyStore } from "../owner/store/key_store.ts";
import { internalObjects } from "../objects.ts";
import type { LogObjects, Objects } from "../api/types.ts";
import { ENTRY } from "./layout.ts";
import { LogObject } from "./log_object.ts";

const PARTITIONS = 6;

/** The code under test. */
export const PARTS = { LogObject, KeyStore, internalObjects };
export type Parts = typeof PARTS;

/** Defines a test of the same modules, with one change. */
export function testFault(
  name: string,
  fault: Mutation,
  check: (parts: Parts) => Promise<unknown>,
): void {
  const modules = ["log_object.ts", "key_store.ts", "objects.ts"];
  const mutation = { ...fault, folder: "node/objects/" };
  Deno.test(
    mutantTest(name, mutation, modules, (parts) => check(parts as Parts)),
  );
}

/** An entry. `before` is the `id` of the one before it, so that a reader can check the history; 0 for the first. */
export interface Note {
  readonly position: number;
  readonly id: number;
  readonly before: number;
  readonly padding: string;
}

/** What the store of a diary knows of its log. */
export interface Summary {
  readonly start: number;
  readonly end: number;
  /** The `id` of the last note. */
  readonly last: number;
}

const EMPTY: Summary = { start: 0, end: 0, last: 0 };

/** Returns a class that compares its log with its store, and reports each difference. */
function diaryOf(
  { LogObject, KeyStore }: Parts,
  now: () => number,
  report: (problem: string) => void,
) {
  return class Diary extends LogObject<Note> {
    /** Appends notes with rising ids. */
    write(id: number, count = 1, length = 0): void {
      let { start, end, last } = this.summary();
      for (let i = 0; i < count; i++) {
        const padding = "x".repeat(length);
        this.log.append({ position: end++, id: id + i, before: last, padding });
        last = id + i;
      }
      this.store.set("summary", { start, end, last });
    }
    /** Trims all but some notes. */
    keep(count: number): void {
      const summary = this.summary();
      if (summary.end - count <= summary.start) return;
      this.log.trim(summary.end - count);
      this.store.set("summary", { ...summary, start: summary.end - count });
    }
    erase(): void {
      this.store.clear();
    }
    /** Replaces all notes in one commit. */
    rewrite(id: number, count: number, length: number): void {
      this.erase();
      this.write(id, count, length);
    }
    /** Makes changes, and undoes them. */
    regret(erases: boolean): void {
      try {
        this.store.transaction(() => {
          if (erases) this.erase();
          else this.write(-1);
          throw new Error("undo");
        });
      } catch {
        this.summary();
      }
    }
    remind(delay: number): void {
      this.store.set("reminder", now() + delay);
      this.setAlarm(now() + delay);
    }
    override onAlarm(): void {
      const at = this.store.get<number>("reminder") ?? Infinity;
      if (now() < at - 1) report(`the alarm of ${this.key} fires early`);
      this.store.delete("reminder");
    }
    hasReminder(): boolean {
      return this.store.get("reminder") !== undefined;
    }
    summary(): Summary {
      const summary = this.store.get<Summary>("summary") ?? EMPTY;
      const { start, end } = this.log;
      if (start !== summary.start || end !== summary.end) {
        report(
          `the log of ${this.key} has ${start} to ${end}, not ${summary.start} to ${summary.end}`,
        );
      }
      return summary;
    }
    /** Returns the length of the notes in memory, in bytes. */
    held(): number {
      const store = this.store instanceof KeyStore ? this.store : fail();
      return store.inMemory().filter((name) => name.startsWith(ENTRY))
        .reduce((sum, name) => sum + (store.bytesOf(name)?.length ?? 0), 0);
    }
    /** Lets the key seem longer, in bytes. */
    inflate(length: number): void {
      if (this.store instanceof KeyStore) this.store.size += length;
      this.store.set("inflated", length);
    }
  };
}

export type Diaries = LogObjects<InstanceType<ReturnType<typeof diaryOf>>>;

/** A run of a server. */
interface Server {
  readonly node: Node;
  readonly diaries: Diaries;
  readonly log: Log;
}

/** A cluster. Its server `client` only calls, unless the storage is the database. */
export class World {
  readonly network: VirtualNetwork;
  readonly clock: VirtualNetwork["clock"];
  readonly database: MemoryDatabase;
  /** The voters of the next starts, which have disks; `null` for the database. */
  voters: readonly string[] | null;
  /** What the diaries have reported. */
  readonly problems: string[] = [];
  readonly #parts: Parts;
  readonly #disks = new Map<string, Disk>();
  readonly #running = new Map<string, Server>();

  constructor(parts: Parts, voters: readonly string[] | null, seed = 1) {
    this.#parts = parts;
    this.voters = voters;
    this.network = new VirtualNetwork({ seed, latency: 2 });
    this.clock = this.network.clock;
    this.database = new MemoryDatabase(this.clock, 3);
  }

  get(id: string): Server {
    return this.#running.get(id) ?? fail(`"${id}" does not run`);
  }

  /** Starts servers, and waits until they are ready. */
  async start(...ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      const machine = this.#machine(id);
      if (machine) machine.restart();
      else this.network.machine(id, { start: (one) => this.#run(one) });
    }
    await this.clock.passUntil(() => ids.every((id) => this.#running.has(id)));
    await this.settle(Promise.all(ids.map((id) => this.get(id).diaries.ready)));
  }

  crash(id: string): void {
    this.#machine(id)?.crash();
    this.#running.delete(id);
    this.database.disconnect(id);
  }

  async drain(id: string): Promise<void> {
    await this.settle(this.get(id).node.drain());
    this.crash(id);
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.clock.settle(promise, 120_000);
  }

  /** Returns the number of the entries that the storage has, and the keys with data. It loads no object. */
  async stored(id: string): Promise<{ entries: number; keys: string[] }> {
    const keys = await this.settle(
      Array.fromAsync(this.get(id).diaries.keys()),
    );
    const names = Array.from(
      { length: PARTITIONS },
      (
        _,
        n,
      ) => [...this.database.contents.partition(`diaries ${n}`).keys.values()],
    ).flat().flatMap(({ rows }) => [...rows.keys()]);
    const entries = names.filter((name) => name.includes(ENTRY)).length;
    return { entries, keys: keys.sort() };
  }

  #machine(id: string): VirtualMachine | undefined {
    return this.network.machines.find((machine) => machine.id === id);
  }

  #run(machine: VirtualMachine): void {
    const { id } = machine;
    const { voters } = this;
    const log = new Log();
    const disk = this.#disks.get(id) ?? new Disk({ selects: true });
    this.#disks.set(id, disk);
    const parts = simulatedParts(machine);
    const data = voters
      ? { voters, ...voters.includes(id) && { storage: disk.attach(machine) } }
      : { storage: databaseStorage("test", (to) => this.database.connect(to)) };
    const node = new Node({ ...parts, ...data, insecure: true, logger: log });
    const Diary = diaryOf(
      this.#parts,
      () => machine.wallClock(),
      (problem) => void this.problems.push(problem),
    );
    const times = { partitions: PARTITIONS, calm: 1_000 };
    const objects = node.use(
      "diaries",
      this.#parts.internalObjects(Diary, { idle: 5_000 }, times),
    );
    // `objects()` gives it this type.
    const diaries = objects as Objects<InstanceType<typeof Diary>> as Diaries;
    this.#running.set(id, { node, diaries, log });
    const join = voters?.map((other) => `virtual://${other}`) ?? [];
    node.start({ listen: `virtual://${id}`, join }).catch(() => {});
  }
}
