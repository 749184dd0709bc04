/**
 * An operator makes backups, replaces disks, restarts servers and restores, in random order. Each restore
 * takes any earlier backup of each server, also from before other restores, and the servers start at different
 * times. They must become ready, no write since the last restore may be lost, and tokens must never fall.
 */
import { assert, assertEquals } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { Disk } from "../../sim/disk.ts";
import { hostOf, partitionOf, placement } from "../placement/table.ts";
import type { ObjectParts } from "./_simulation.ts";
import { bookOf, KEYS, Servers, VOTERS } from "./_servers.ts";

const STEPS = 9;
const PARTITIONS = 64;

/** Runs a seed. Rejects with the steps so far if a rule is broken. */
export async function runRestores(
  seed: number,
  { internalObjects, KeyedObject }: ObjectParts,
): Promise<void> {
  const operator = new Operator(seed);
  operator.servers.create = (options) =>
    internalObjects(bookOf(KeyedObject), options, {
      partitions: 4,
      calm: 1_000,
    });
  try {
    await operator.run();
  } catch (cause) {
    throw new Error(`Seed ${seed}: ${operator.steps.join("; ")}`, { cause });
  }
}

/**
 * Restores copies that were made one after the other, each with one more line. The server with the newest one starts
 * `delay` ms after the others. Rejects unless each book continues from the newest copy that has it.
 */
export async function runNewestCopies(
  seed: number,
  { internalObjects, KeyedObject }: ObjectParts,
  { ids, delay, hasTraffic }: {
    readonly ids: readonly string[];
    readonly delay: number;
    readonly hasTraffic: boolean;
  },
): Promise<void> {
  const servers = new Servers(seed);
  servers.create = (options) =>
    internalObjects(bookOf(KeyedObject), options, {
      partitions: PARTITIONS,
      calm: 1_000,
    });
  await servers.start(...ids);
  await servers.pass(10_000);
  const copies = new Map<string, Disk>();
  for (const [line, id] of ids.entries()) {
    await servers.write("a", line);
    await servers.pass(1_000);
    copies.set(id, servers.disks.get(id)?.copy() ?? new Disk());
  }
  servers.crash(...ids);
  await servers.pass(2_000);
  for (const [id, copy] of copies) servers.disks.set(id, copy);

  servers.options = { voters: VOTERS, acceptLoss: true };
  await servers.launch(...ids.slice(0, -1));
  const { books } = servers.get("a");
  const reads = (hasTraffic ? KEYS : []).map((key) => books.get(key).lines());
  await servers.pass(delay);
  await servers.start(...ids.slice(-1));
  await servers.settle(Promise.all(reads));
  servers.crash(...ids);

  // Any majority must have the newest lines by now.
  servers.options = { voters: VOTERS };
  await servers.start(...ids.slice(0, -1));
  const placed = placement(ids.map((id) => hostOf(id, 1)), PARTITIONS, 3, "");
  const newestOf = (key: string): number =>
    ids.findLastIndex((id) =>
      placed[partitionOf(key, PARTITIONS)]?.includes(hostOf(id, 1))
    );
  assertEquals(
    (await servers.read("a")).map((lines) => lines.at(-1)),
    KEYS.map(newestOf),
    "a book lacks the lines of its newest copy",
  );
}

/**
 * Restores copies from before and after all books were erased, and another one was written. `old` names the servers whose
 * copies are from before. Rejects if an erased book returns, or if the other one is lost.
 */
export async function runErasedBooks(
  seed: number,
  { internalObjects, KeyedObject }: ObjectParts,
  { old, hasTraffic }: {
    readonly old: readonly string[];
    readonly hasTraffic: boolean;
  },
): Promise<void> {
  const servers = new Servers(seed);
  class ErasableBook extends bookOf(KeyedObject) {
    override write(line: number): number {
      if (line >= 0) return super.write(line);
      this.store.clear();
      return 0;
    }
  }
  servers.create = (options) =>
    internalObjects(
      ErasableBook,
      { ...options, idle: 1_000 },
      { partitions: 4, calm: 1_000 },
    );
  const copy = (id: string): [string, Disk] => [
    id,
    servers.disks.get(id)?.copy() ?? new Disk(),
  ];
  await servers.start(...VOTERS);
  await servers.write("a", 0);
  await servers.pass(5_000);
  const before = old.map(copy);
  await servers.write("a", -1);
  await servers.pass(300_000);
  await servers.settle(servers.get("a").books.get("late").write(1));
  await servers.pass(1_000);
  const copies = new Map([...VOTERS.map(copy), ...before]);
  servers.crash(...VOTERS);
  await servers.pass(2_000);
  for (const [id, disk] of copies) servers.disks.set(id, disk);
  servers.options = { voters: VOTERS, acceptLoss: true };
  await servers.launch(...VOTERS);
  if (hasTraffic) await servers.read("a");
  await servers.start();
  servers.crash(...VOTERS);
  servers.options = { voters: VOTERS };
  await servers.start("a", "b");
  assertEquals((await servers.read("a")).flat(), [], "an erased book is back");
  const late = servers.get("a").books.get("late");
  assertEquals(await servers.settle(late.lines()), [1]);
}

class Operator {
  readonly servers: Servers;
  readonly steps: string[] = [];
  /** In half of the seeds, two servers store replicas without being voters. */
  readonly #ids: readonly string[];
  readonly #random: () => number;
  readonly #backups = new Map<string, Disk[]>();
  /** The highest token of each key. */
  #tokens = KEYS.map(() => 0);
  /** The lines that all books have: those from before the first backup, and those since the last restore. */
  #expected = [0];
  #line = 0;

  constructor(seed: number) {
    this.servers = new Servers(seed);
    this.#ids = seed % 2 === 1 ? VOTERS : [...VOTERS, "d", "e"];
    this.#random = seededRandom(seed);
  }

  async run(): Promise<void> {
    await this.servers.start(...this.#ids);
    this.#tokens = await this.servers.write("a", 0);
    await this.servers.pass(5_000);
    for (const id of this.#ids) this.#backUp(id);
    for (let step = 1; step <= STEPS; step++) {
      const id = this.#pick(this.#ids);
      const kind = step === STEPS - 2 ? 1 : this.#random();
      if (kind < 0.25) await this.#restart(id, false);
      else if (kind < 0.7) await this.#restart(id, true);
      else await this.#restore();
      await this.#write(id);
      for (const one of this.#ids) if (this.#random() < 0.4) this.#backUp(one);
      await this.#check(this.#pick(this.#ids));
    }
  }

  #backUp(id: string): void {
    const backups = this.#backups.get(id) ?? [];
    this.steps.push(`backup ${id}${backups.length}`);
    backups.push(this.servers.disks.get(id)?.copy() ?? new Disk());
    this.#backups.set(id, backups);
  }

  async #restart(id: string, losesDisk: boolean): Promise<void> {
    this.steps.push(`${losesDisk ? "new disk" : "restart"} ${id}`);
    if (this.#random() < 0.5) await this.servers.drain(id);
    else this.servers.crash(id);
    if (losesDisk) this.servers.disks.delete(id);
    await this.servers.start(id);
  }

  async #restore(): Promise<void> {
    const { servers } = this;
    servers.crash(...this.#ids);
    await servers.pass(2_000);
    const chosen = this.#ids.map((id) => {
      const backups = this.#backups.get(id) ?? [];
      const backup = this.#pick(backups);
      servers.disks.set(id, backup.copy());
      return `${id}${backups.indexOf(backup)}`;
    });
    const late = this.#pick(this.#ids);
    const delay = this.#pick([0, 3_000, 45_000]);
    this.steps.push(`restore ${chosen}, ${late} after ${delay} ms`);
    this.#expected = [0];
    servers.options = { voters: VOTERS, acceptLoss: true };
    const early = this.#ids.filter((id) => id !== late);
    await servers.launch(...early);
    // The others may acknowledge a write before the late one starts.
    const { books } = servers.get(this.#pick(early));
    const line = ++this.#line;
    const writes = Promise.allSettled(
      KEYS.map((key) => books.get(key, { timeout: 100_000 }).write(line)),
    );
    await servers.pass(delay);
    await servers.start(late);
    const tokens = (await servers.settle(writes)).map((result) => {
      if (result.status === "rejected") throw result.reason;
      return result.value;
    });
    this.#acknowledged(line, tokens, 1);
    servers.options = { voters: VOTERS };
    await servers.drain(...this.#ids);
    await servers.start(...this.#ids);
  }

  async #write(id: string): Promise<void> {
    const line = ++this.#line;
    this.#acknowledged(line, await this.servers.write(id, line), 0);
  }

  #acknowledged(line: number, tokens: number[], rise: number): void {
    for (const [i, token] of tokens.entries()) {
      const before = this.#tokens[i] ?? 0;
      assert(token >= before + rise, `the token ${token} follows ${before}`);
    }
    this.#tokens = tokens;
    this.#expected.push(line);
  }

  async #check(id: string): Promise<void> {
    for (const lines of await this.servers.read(id)) {
      const expected = lines.filter((line) => this.#expected.includes(line));
      assertEquals(expected, this.#expected);
      assertEquals(lines, lines.toSorted((a, b) => a - b));
    }
  }

  #pick<T>(list: readonly T[]): T {
    const one = list[Math.floor(list.length * this.#random())];
    assert(one !== undefined);
    return one;
  }
}
