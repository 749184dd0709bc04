/**
 * Servers write to books and compete for a lock, while their database restarts, fails over to replicas that lag,
 * is restored, and leaves a server at the old primary. Clocks step back meanwhile. Whatever is lost:
 *
 * - A lock never has two holders, and tokens never repeat.
 * - What is acknowledged or read after a failover stays, until the next loss.
 * - Each loss is reported, and a restart neither reports one nor takes a lock or a key away.
 */
import { assert, assertEquals } from "@std/assert";
import { seededRandom, VirtualNetwork } from "@devts/routing/testing";
import { pause } from "@devts/routing/clock";
import type { coordination } from "../coordination/coordination.ts";
import type { Lock } from "../coordination/locks.ts";
import type { Coordination } from "../coordination/types.ts";
import { Node } from "../node.ts";
import { type Book, bookOf } from "../objects/tests/_servers.ts";
import type { ObjectParts } from "../objects/tests/_simulation.ts";
import type { Objects } from "../objects/api/types.ts";
import { simulatedParts } from "../testing.ts";
import { Log } from "../tests/_support.ts";
import type { Contents, SchemaFault } from "./_contents.ts";
import { MemoryDatabase } from "./_memory.ts";
import type { databaseStorage } from "./connection.ts";
import type { Instance } from "./instance.ts";

/** The code under test. */
export interface FailoverParts extends Omit<ObjectParts, "database"> {
  readonly coordination: typeof coordination;
  readonly Instance: typeof Instance;
  readonly databaseStorage: typeof databaseStorage;
  readonly fault?: SchemaFault;
}

const KEYS = Array.from({ length: 6 }, (_, n) => `book ${n}`);
const SERVERS = 3;
const STEPS = 5;
const TTL = 6_000;
/** Time in which every server that reaches the database learns of a loss, and all leases end, in ms. */
const NOTICE = 2_500;

/** Runs a seed. Rejects with the steps so far if a rule is broken. */
export async function runFailovers(
  parts: FailoverParts,
  seed: number,
): Promise<void> {
  const world = new World(parts, seed);
  try {
    await world.run();
  } catch (cause) {
    throw new Error(`Seed ${seed}: ${world.steps.join("; ")}: ${cause}`, {
      cause,
    });
  }
}

interface Server {
  readonly id: string;
  readonly books: Objects<Book>;
  readonly one: Coordination;
  readonly log: Log;
  crash(): void;
}

class World {
  readonly steps: string[] = [];
  readonly #parts: FailoverParts;
  readonly #random: () => number;
  readonly #network: VirtualNetwork;
  readonly #database: MemoryDatabase;
  readonly #backups: Contents[] = [];
  #servers: Server[] = [];
  #started = 0;
  #line = 0;
  /** The lines that each book must have. */
  readonly #expected = new Map(KEYS.map((key) => [key, new Set<number>()]));
  /** The highest token of each book, and the lowest that it may have now. */
  readonly #tokens = new Map(KEYS.map((key) => [key, { last: 0, min: 0 }]));
  /** The last holder of each lock. */
  readonly #holders = new Map<string, { server: Server; lock: Lock }>();
  readonly #broken: string[] = [];

  constructor(parts: FailoverParts, seed: number) {
    this.#parts = parts;
    this.#random = seededRandom(seed);
    this.#network = new VirtualNetwork({ seed, latency: 2 });
    this.#database = new MemoryDatabase(this.#network.clock, 2);
    if (parts.fault) this.#database.faults.add(parts.fault);
  }

  async run(): Promise<void> {
    await this.#startAll();
    const steps = [
      this.#restart,
      this.#failOver,
      this.#failOver,
      this.#leaveBehind,
      this.#restore,
    ];
    for (let step = 0; step < STEPS; step++) {
      this.#backups.push(this.#database.contents.copy());
      await this.#write(KEYS);
      await this.#pick(steps).call(this);
      await this.#read();
      await this.#write(KEYS.filter(() => this.#random() < 0.5));
      // Only the database remembers what the servers have shown.
      if (this.#random() < 0.3) await this.#startAll();
      await this.#read();
      assertEquals(this.#broken, []);
    }
  }

  async #restart(): Promise<void> {
    this.steps.push("restart");
    const lock = await this.#settle(this.#lock(this.#pick(this.#servers)));
    const state = (): number[][] =>
      this.#servers.map((
        { books, log },
      ) => [books.counters.lost, lossesIn(log)]);
    const before = state();
    await this.#replace(this.#database.contents.copy());
    await this.#pass(NOTICE);
    assert(lock.isHeld, "a restart has ended a lock");
    assertEquals(state(), before, "a restart counts as a loss");
  }

  /** The replica lacks some writes, and the commit that gave a server a lock. */
  async #failOver(): Promise<void> {
    const [holder, rival, other] = this.#shuffled();
    assert(holder && rival && other);
    // A server that takes no lock for a time would give the replica a long lag.
    await this.#settle(this.#lock(holder));
    const replica = this.#database.contents.copy();
    const lag = this.#pick([0, 0, 1_500]);
    const isAway = this.#random() < 0.5;
    const isLate = this.#random() < 0.3;
    this.steps.push(
      `failover with lag ${lag}${isAway ? `, ${holder.id} away` : ""}${
        isLate ? ", clock back" : ""
      }`,
    );
    const name = `lock ${++this.#line}`;
    await this.#settle(this.#lock(holder, name));
    const isWritten = lag > 0 || this.#random() < 0.5;
    if (isWritten) await this.#write(KEYS);
    // New owners use epochs that the replica does not know.
    if (lag > 0) await this.#replaceServer(other);
    await this.#pass(lag);
    if (isWritten) await this.#write(KEYS);
    const losses = this.#servers.map(({ log }) => lossesIn(log));
    if (isLate) this.#database.skew -= 3_600_000;
    await this.#replace(replica);
    this.#forget();
    if (isAway) this.#database.cutOff.add(holder.id);
    const taken = this.#lock(rival, name);
    await this.#pass(isAway ? 3_000 : 0);
    this.#database.cutOff.clear();
    await this.#pass(NOTICE);
    await this.#settle(taken);
    for (const [i, { id, log }] of this.#servers.entries()) {
      assert(lossesIn(log) > (losses[i] ?? 0), `${id} has reported no loss`);
    }
  }

  /** A failover loses nothing, but a server stays with the old primary, and apart from the others. */
  async #leaveBehind(): Promise<void> {
    const [stuck, ...others] = this.#shuffled();
    assert(stuck);
    this.steps.push(`${stuck.id} at the old primary`);
    const database = this.#database;
    database.atOldPrimary.set(stuck.id, database.contents);
    database.contents = database.contents.copy();
    this.#network.partition([stuck.id], others.map(({ id }) => id), "links");
    await this.#write(KEYS, others);
    const reads = KEYS.map((key) =>
      stuck.books.get(key, { timeout: 2_000 }).lines()
    );
    const results = await this.#settle(Promise.allSettled(reads));
    assert(
      results.every(({ status }) => status === "rejected"),
      "the old primary answers a read",
    );
    database.atOldPrimary.clear();
    this.#network.healAll();
    await this.#pass(10_000);
  }

  async #restore(): Promise<void> {
    const backup = this.#pick(this.#backups);
    this.steps.push(`restore ${this.#backups.indexOf(backup)}`);
    await this.#settle(this.#lock(this.#pick(this.#servers)));
    for (const server of this.#servers.splice(0)) server.crash();
    this.#database.contents = backup.copy();
    this.#forget();
    await this.#startAll();
    await this.#settle(this.#lock(this.#pick(this.#servers)));
  }

  /** Puts another instance at the address of the database, at once or after an outage. */
  async #replace(contents: Contents): Promise<void> {
    const outage = this.#pick([0, 0, 1_200]);
    if (outage > 0) {
      for (const { id } of this.#servers) this.#database.cutOff.add(id);
      await this.#pass(outage);
      this.#database.cutOff.clear();
    }
    this.#database.contents = contents;
  }

  /** Notes that lines may be lost, and that all books get new owners. */
  #forget(): void {
    for (const lines of this.#expected.values()) lines.clear();
    for (const tokens of this.#tokens.values()) tokens.min = tokens.last + 1;
  }

  /** Checks that a server which has just learnt of a loss has given everything up. */
  #checkEmpty(id: string): void {
    const server = this.#servers.find((one) => one.id === id);
    const hasLock = this.#holders.values().some((one) =>
      one.server === server && one.lock.isHeld
    );
    if (hasLock || server?.books.counters.objects) {
      this.#broken.push(`a lock or an object of ${id} outlasts a loss`);
    }
  }

  /** Takes a lock, and keeps it. */
  async #lock(server: Server, name = `lock ${++this.#line}`): Promise<Lock> {
    const lock = await server.one.lock(name);
    const last = this.#holders.get(name);
    if (last && this.#servers.includes(last.server) && last.lock.isHeld) {
      this.#broken.push(`${last.server.id} and ${server.id} hold ${name}`);
    }
    const highest = Math.max(
      0,
      ...this.#holders.values().map(({ lock }) => lock.token),
    );
    if (lock.token <= highest) this.#broken.push(`the token of ${name} falls`);
    this.#holders.set(name, { server, lock });
    return lock;
  }

  async #write(
    keys: readonly string[],
    servers = this.#servers,
  ): Promise<void> {
    const line = ++this.#line;
    await this.#settle(Promise.all(keys.map(async (key) => {
      const token = await this.#pick(servers).books.get(key).write(line);
      const { min = 0 } = this.#tokens.get(key) ?? {};
      assert(token >= min, `the token of ${key} is ${token}, below ${min}`);
      this.#tokens.set(key, { last: token, min: token });
      this.#expected.get(key)?.add(line);
    })));
  }

  async #read(): Promise<void> {
    await this.#settle(Promise.all(KEYS.map(async (key) => {
      const lines = new Set(
        await this.#pick(this.#servers).books.get(key).lines(),
      );
      const missing = this.#expected.get(key)?.difference(lines) ?? [];
      assertEquals([...missing], [], `${key} lacks lines`);
      this.#expected.set(key, lines);
    })));
  }

  /** Crashes all servers, and starts others. */
  async #startAll(): Promise<void> {
    for (const server of this.#servers.splice(0)) server.crash();
    for (let n = 0; n < SERVERS; n++) await this.#start();
    // By then, each has its share of the keys.
    await this.#pass(6_000);
  }

  async #replaceServer(server: Server): Promise<void> {
    server.crash();
    this.#servers = this.#servers.filter((other) => other !== server);
    await this.#start();
  }

  async #start(): Promise<void> {
    const { KeyedObject, internalObjects, coordination, Instance } =
      this.#parts;
    const id = `n${++this.#started}`;
    const log = new Log();
    const made = Promise.withResolvers<Node>();
    const storage = this.#parts.databaseStorage("test", (context) => {
      const backend = this.#database.connect(context, Instance);
      backend.instance.follow((hasLost) => {
        if (hasLost) queueMicrotask(() => this.#checkEmpty(id));
      }, context.signal);
      return backend;
    });
    const machine = this.#network.machine(id, {
      start: (machine) =>
        made.resolve(
          new Node({
            ...simulatedParts(machine),
            insecure: true,
            logger: log,
            storage,
          }),
        ),
    });
    const node = await this.#settle(made.promise);
    const times = { partitions: 6, calm: 1_000 };
    const books = node.use(
      "books",
      internalObjects(bookOf(KeyedObject), {}, times),
    );
    const one = node.use("one", coordination({ ttl: TTL }));
    await this.#settle(node.start({ listen: `virtual://${id}` }));
    this.#servers.push({ id, books, one, log, crash: () => machine.crash() });
  }

  #pass(time: number): Promise<unknown> {
    return this.#network.clock.pass(time);
  }

  /** Lets time pass until a promise settles, for a minute at most. */
  async #settle<T>(promise: Promise<T>): Promise<T> {
    const { clock } = this.#network;
    const over = new AbortController();
    const late = pause(clock, 60_000, over.signal).then(() => {
      throw new Error("a call does not end");
    });
    return await clock.settle(Promise.race([promise, late])).finally(() =>
      over.abort()
    );
  }

  #shuffled(): Server[] {
    const first = this.#servers.indexOf(this.#pick(this.#servers));
    return [...this.#servers.slice(first), ...this.#servers.slice(0, first)];
  }

  #pick<T>(list: readonly T[]): T {
    const one = list[Math.floor(list.length * this.#random())];
    assert(one !== undefined);
    return one;
  }
}

function lossesIn(log: Log): number {
  return log.of("error").filter((line) => line.includes("gone back")).length;
}
