/** Bounded counters of nodes that start with other lists of replicas than before. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { nextIncarnation } from "@devts/routing";
import { seededRandom } from "@devts/routing/testing";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { pass, passFor, START } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import type { Node } from "../../node.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { Shares } from "../counter/shares.ts";
import { type BoundedCounters, boundedCounters } from "../bounded_counter.ts";
import { WriteError } from "../errors.ts";

const LIMIT = 100;
const KEY = "concert";

let runs = 0;

/** A server that sells tickets, and can start again with another list. */
class Server {
  readonly id: string;
  sold = 0;
  isCut = false;
  /** `true` if its storage knows its share. */
  isKnown = false;
  tickets: BoundedCounters | null = null;
  #storage = memoryStorage();
  #node: Node<object> | null = null;
  readonly #world: World;

  constructor(world: World, id: string) {
    this.#world = world;
    this.id = id;
  }

  /** Starts it, and joins others unless it is cut off. */
  async start(
    replicas: readonly string[],
    entries: readonly string[] = [],
  ): Promise<BoundedCounters> {
    const { clock } = this.#world;
    const { node } = this.#world.add(this.id, {
      incarnations: {
        first: START + 4_096 * ++runs,
        next: nextIncarnation,
        above: nextIncarnation,
      },
    });
    if (this.isCut) this.#world.cut(this.id);
    this.#node = node;
    const storage = this.#storage;
    this.tickets = node.use(
      "tickets",
      boundedCounters({ limit: LIMIT, replicas, storage }),
    );
    await passFor(clock, this.tickets.ready);
    await passFor(clock, node.listen(`memory://${this.id}`));
    if (!this.isCut) await this.join(entries);
    return this.tickets;
  }

  async join(entries: readonly string[]): Promise<void> {
    const others = entries.filter((id) => id !== this.id);
    if (!this.#node || others.length === 0) return;
    const addresses = others.map((id) => `memory://${id}`);
    await passFor(this.#world.clock, this.#node.join(...addresses));
    await pass(this.#world.clock, 1_000);
  }

  async stop(): Promise<void> {
    await passFor(this.#world.clock, this.#node?.close() ?? Promise.resolve());
    this.#node = null;
    this.tickets = null;
  }

  loseDisk(): void {
    this.#storage = memoryStorage();
    this.isKnown = false;
  }

  async sell(most: number): Promise<void> {
    while (most-- > 0 && await this.tickets?.take(KEY)) this.sold++;
  }
}

function servers(world: World, ids: string): Server[] {
  return [...ids].map((id) => new Server(world, id));
}

async function startAll(all: readonly Server[], ids: string): Promise<void> {
  for (const [i, server] of all.entries()) {
    await server.start([...ids], all.slice(0, i).map(({ id }) => id));
  }
}

function total(all: readonly Server[]): number {
  return all.reduce((sum, { sold }) => sum + sold, 0);
}

Deno.test("boundedCounters() sell no more after a restart with fewer replicas, and all after takeOver()", async () => {
  await using world = virtualWorld();
  const all = servers(world, "abc");
  const [a, b, c] = all;
  assert(a && b && c);
  await startAll(all, "abc");
  for (const server of all) await passFor(world.clock, server.sell(25));
  await pass(world.clock, 1_000);
  for (const server of all) await server.stop();
  await startAll([a, b], "ab");
  const sellAll = async (): Promise<number> => {
    const selling = Promise.all([a, b].map((server) => server.sell(200)));
    await passFor(world.clock, selling);
    return total(all);
  };
  // The share of the third one is still its own.
  assertEquals(await sellAll(), 92);
  assert(a.tickets && b.tickets);
  // Each server may call it when it starts.
  const taken = [a, b].map(({ tickets }) => tickets?.takeOver("c"));
  await passFor(world.clock, Promise.all(taken));
  assertEquals(await sellAll(), 100);
  assertEquals([a.tickets.get(KEY), b.tickets.get(KEY)], [0, 0]);
  // It returns, and gets tickets of the others only.
  await c.start(["a", "b", "c"], ["a"]);
  await passFor(world.clock, c.sell(200));
  assertEquals(total(all), 100);
  await passFor(world.clock, a.tickets.add(KEY, 7));
  await pass(world.clock, 100);
  await passFor(world.clock, c.sell(200));
  assertEquals(total(all), 107);
});

Deno.test("boundedCounters() sell exactly what there is while a server is added, with both lists in use", async () => {
  await using world = virtualWorld();
  const all = servers(world, "abcd");
  const [a, b, c, d] = all;
  assert(a && b && c && d);
  await startAll([a, b, c], "abc");
  await passFor(world.clock, a.sell(30));
  await a.stop();
  await d.start([..."abcd"], ["b"]);
  await a.start([..."abcd"], ["b"]);
  await passFor(
    world.clock,
    Promise.all(all.map((server) => server.sell(200))),
  );
  assertEquals(total(all), 100);
});

Deno.test("boundedCounters() sell exactly what there is if servers start with contradicting lists", async () => {
  await using world = virtualWorld();
  const all = servers(world, "abc");
  const [a, b, c] = all;
  assert(a && b && c);
  await a.start(["a"]);
  await b.start(["b", "c"], ["a"]);
  await c.start(["a", "b", "c"], ["a"]);
  await passFor(
    world.clock,
    Promise.all(all.map((server) => server.sell(200))),
  );
  assertEquals(total(all), 100);
});

Deno.test("boundedCounters() refuse to take over shares without the agreement of all", async () => {
  await using world = virtualWorld();
  const all = servers(world, "abc");
  const [a, b, c] = all;
  assert(a && b && c);
  await startAll(all, "abc");
  const { tickets } = a;
  assert(tickets);
  const takeOver = (...ids: string[]): Promise<WriteError> =>
    passFor(
      world.clock,
      assertRejects(() => tickets.takeOver(...ids), WriteError),
    );
  assertEquals((await takeOver("c")).reason, "replicas");
  await b.stop();
  await c.stop();
  const { message } = await takeOver("c");
  assert(message.includes(`"b" must know of it`), message);
  await passFor(world.clock, tickets.takeOver("b", "c"));
  await passFor(world.clock, a.sell(200));
  assertEquals(a.sold, 100);
});

/**
 * Starts and stops servers with random lists, disks and partitions, and lets them sell. Returns
 * the highest number of sold tickets.
 */
async function simulate(seed: number): Promise<number> {
  await using world = virtualWorld();
  const { clock } = world;
  const random = seededRandom(seed);
  const pick = (count: number): number => Math.floor(random() * count);
  const all = [..."abcde"].map((id) => new Server(world, id));
  const connected = (): Server[] =>
    all.filter(({ tickets, isCut }) => tickets && !isCut);
  const removed = new Set<string>();
  const someIds = (id: string): string[] =>
    all.map((one) => one.id).filter((one) => one === id || random() < 0.6);
  for (let step = 0; step < 40; step++) {
    const server = all[pick(all.length)];
    if (!server || removed.has(server.id)) continue;
    const others = connected().filter((one) => one !== server);
    if (!server.tickets) {
      const entries = others.map(({ id }) => id);
      // A server without a file fetches from the others the number that it has sold.
      const known = all.filter(({ id, isKnown }) =>
        isKnown && !removed.has(id)
      );
      const isMissing = known.some((one) => !others.includes(one));
      if (!server.isKnown && isMissing) continue;
      await server.start(someIds(server.id), entries);
      await passFor(clock, server.sell(1));
      server.isKnown = true;
    } else if (random() < 0.5) {
      await passFor(clock, server.sell(pick(15)), 120_000);
    } else if (random() < 0.4 && others.length > 0) {
      await pass(clock, 2_000);
      await server.stop();
      if (server.isCut) continue;
      const fate = pick(3);
      if (fate === 0) server.loseDisk();
      if (fate === 1) {
        const isTaken = await passFor(
          clock,
          others[0]?.tickets?.takeOver(server.id) ?? Promise.reject(),
        ).then(() => true, () => false);
        if (isTaken) removed.add(server.id);
      }
    } else if (server.isCut) {
      server.isCut = false;
      world.mend(server.id);
      await server.join(others.map(({ id }) => id));
      await pass(clock, 30_000);
    } else if (others.length > 1) {
      server.isCut = true;
      world.cut(server.id);
      await pass(clock, 30_000);
    }
  }
  const last = connected().map((server) => server.sell(2 * LIMIT));
  await passFor(clock, Promise.all(last), 600_000);
  return total(all);
}

/** Makes all servers divide the limit by the list of their program, until disposed. */
function plantFault(): Disposable {
  const { index, of } = Shares.prototype;
  Shares.prototype.index = function (name, value) {
    if (!name.includes("claims")) index.call(this, name, value);
  };
  Shares.prototype.of = function (key, own) {
    return { ...of.call(this, key, own), surplus: 0 };
  };
  return {
    [Symbol.dispose]: () => void Object.assign(Shares.prototype, { index, of }),
  };
}

testSeeds(
  "boundedCounters() never sell more than there is, with random lists",
  8,
  async (seed) => {
    const sold = await simulate(seed);
    assert(sold <= LIMIT, `${sold} are sold`);
  },
);

Deno.test("the simulation with random lists finds servers that divide the limit again", async () => {
  using _fault = plantFault();
  let most = 0;
  for (let seed = 1; seed <= 20 && most <= LIMIT; seed++) {
    most = Math.max(most, await simulate(seed));
  }
  assert(most > LIMIT);
});
