/** Jobs and topics send messages only to the servers that need them. Each rule has a planted fault. */
import { assert, assertEquals, assertLess, assertRejects } from "@std/assert";
import { Node } from "@devts/node";
import { databaseStorage } from "@devts/node/internal";
import { simulatedParts } from "@devts/node/testing";
import { pathRouter } from "@devts/routing/path";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { MemoryDatabase } from "../../../node/database/_memory.ts";
import { jobs } from "../../jobs/jobs.ts";
import { topic } from "../../topics/topic.ts";

const REAL = { jobs, topic };
const COUNT = 20;

type Check = (parts: typeof REAL, world: World) => Promise<void>;
type Fault = readonly [file: string, code: string, fault: string];

interface Feature {
  readonly ready: Promise<void>;
  readonly counters: { readonly ownedPartitions: number };
}

interface Server<F> {
  readonly node: Node;
  readonly machine: VirtualMachine;
  readonly feature: F;
}

/** Three servers on a database, in virtual time. */
class World {
  readonly network = new VirtualNetwork({ seed: 1, latency: 1 });
  readonly clock = this.network.clock;
  readonly database = new MemoryDatabase(this.clock);

  /** Resolves to the owner of a feature, and two other servers. With `isSparse`, their router passes packets on. */
  async start<F extends Feature>(
    use: (node: Node) => F,
    isSparse = false,
  ): Promise<readonly [Server<F>, Server<F>, Server<F>]> {
    const all: Server<F>[] = [];
    for (const id of "abc") {
      const made = Promise.withResolvers<Node>();
      const storage = databaseStorage(
        "test",
        (it) => this.database.connect(it),
      );
      const machine = this.network.machine(id, {
        start: (machine) =>
          made.resolve(
            new Node({
              ...simulatedParts(machine),
              ...isSparse && { router: pathRouter() },
              insecure: true,
              storage,
            }),
          ),
      });
      const node = await this.clock.settle(made.promise);
      all.push({ node, machine, feature: use(node) });
      await this.clock.settle(node.start({ listen: `virtual://${id}` }));
    }
    await this.clock.pass(20_000);
    const owns = ({ feature }: Server<F>): number =>
      feature.counters.ownedPartitions;
    const [owner, second, third] = all.sort((a, b) => owns(b) - owns(a));
    assert(owner && second && third && owns(owner) > 0);
    return [owner, second, third];
  }

  /** Resolves to the number of messages that a node gets while a step is repeated, once in 4 s. */
  async received(node: Node, step: () => Promise<unknown>): Promise<number> {
    await this.clock.settle(step());
    await this.clock.pass(4_000);
    const before = node.counters.received;
    for (let n = 0; n < COUNT; n++) {
      await this.clock.settle(step());
      await this.clock.pass(4_000);
    }
    return node.counters.received - before;
  }
}

const bystanderOfJobs: Check = async ({ jobs }, world) => {
  const [, { feature: queue }, idle] = await world.start((node) =>
    node.use("queue", jobs<number, void>())
  );
  queue.work(() => new Promise((done) => world.clock.after(100, done)));
  const run = async (): Promise<void> => await queue.result(await queue.add(0));
  // Servers compare their tables now and then.
  assertLess(await world.received(idle.node, run), COUNT / 2);
};

const RULES: Readonly<Record<string, readonly [Check, ...Fault]>> = {
  "a job goes only to its worker": [
    bystanderOfJobs,
    "dispatcher.ts",
    "turn, tasks }, node)",
    "turn, tasks })",
  ],
  "its end goes only to the node that waits": [
    bystanderOfJobs,
    "queue.ts",
    "isOnly ? waiter : undefined",
    "undefined",
  ],
  "it goes to all if several nodes wait": [
    async ({ jobs }, world) => {
      const all = await world.start((node) =>
        node.use("queue", jobs<number, void>())
      );
      const id = await world.clock.settle(
        all[0].feature.add(0, { delay: 500 }),
      );
      all[0].feature.work(() => {});
      await world.clock.settle(
        Promise.all(all.map(({ feature }) => feature.result(id))),
        1_000,
      );
    },
    "queue.ts",
    "isOnly ? waiter : undefined",
    "waiter",
  ],
  "heartbeats go only to the owner": [
    bystanderOfJobs,
    "heartbeats.ts",
    "this.#needsAll(id))",
    "true)",
  ],
  "they go to all while a link is closed, so that a worker which then hangs keeps its lease":
    [
      async ({ jobs }, world) => {
        const { clock, network } = world;
        const [owner, worker, other] = await world.start(
          (node) => node.use("queue", jobs<number, void>({ lease: 60_000 })),
          true,
        );
        let attempts = 0;
        const hang = (): Promise<void> => (attempts++, new Promise(() => {}));
        worker.feature.work(hang);
        await clock.settle(owner.feature.add(0));
        await clock.passUntil(() => attempts === 1);
        owner.feature.work(hang);
        network.partition([worker.node.id], [other.node.id], "links");
        await clock.pass(5_000);
        worker.machine.stall(50_000);
        await clock.pass(45_000);
        assertEquals(attempts, 1);
      },
      "heartbeats.ts",
      "internals.node.hasLink(id)",
      "true",
    ],
  "a lone job takes two commits": [
    async ({ jobs }, world) => {
      const [{ node, feature: queue }] = await world.start((node) =>
        node.use("queue", jobs<number, void>())
      );
      queue.work(() => {});
      const statements = async (
        step: () => Promise<unknown>,
      ): Promise<number> => {
        const before = world.database.statements;
        await world.received(node, step);
        return world.database.statements - before;
      };
      // After a pause, each first call of this database renews the lease.
      const idle = await statements(() => queue.counts());
      const busy = await statements(() => queue.add(0));
      assertEquals(Math.round((busy - idle) / (1 + COUNT)), 2);
    },
    "queue.ts",
    "this.#dropEarlyAlarm(next);",
    "",
  ],
  "a message wakes no node that neither reads nor handles it": [
    async ({ topic }, world) => {
      const [, { feature: events }, idle] = await world.start((node) =>
        node.use("events", topic<number>())
      );
      // Its only slot stays taken.
      idle.feature.consume("slow", () => new Promise(() => {}), {
        concurrency: 1,
      });
      await world.clock.settle(events.publish(0));
      let handled = 0;
      events.consume("fast", () => void handled++);
      const quiet = await world.received(idle.node, () => Promise.resolve());
      const busy = await world.received(idle.node, () => events.publish(0));
      assertLess(busy - quiet, COUNT / 2);
      assertEquals(handled, 2 + COUNT);
    },
    "listeners.ts",
    "isNew || !wake",
    "true",
  ],
  "a worker is woken at once": [
    async ({ topic }, world) => {
      const [owner, { feature: events }] = await world.start((node) =>
        node.use("events", topic<number>())
      );
      let handled = 0;
      events.consume("all", () => void handled++);
      for (const count of [1, 2, 3]) {
        await world.clock.pass(1_000);
        await world.clock.settle(owner.feature.publish(0));
        await world.clock.pass(100);
        assertEquals(handled, count);
      }
    },
    "listeners.ts",
    "one.node === node",
    "false",
  ],
  "a reader gets each message": [
    readsWithPauses(1_000),
    "head.ts",
    "this.#listeners.add(node);",
    ";",
  ],
  "so it does after the head was evicted": [
    readsWithPauses(20_000),
    "listeners.ts",
    "#isNew = true",
    "#isNew = false",
  ],
};

/** Returns a check with a reader, and messages that come after pauses, in ms. A head is evicted after 5 s. */
function readsWithPauses(pause: number): Check {
  return async ({ topic }, world) => {
    const [owner, { feature: events }] = await world.start((node) =>
      node.use("events", topic<number>({ idle: 5_000 }))
    );
    const reader = events.read();
    for (const data of [1, 2, 3]) {
      const next = reader.next();
      await world.clock.pass(pause);
      // A new head announces this too, but the reader sleeps on.
      await world.clock.settle(owner.feature.consumer("all").seek("end"));
      await world.clock.settle(owner.feature.publish(data));
      assertEquals((await world.clock.settle(next, 100)).value?.data, data);
    }
  };
}

for (const [name, [check, file, code, fault]] of Object.entries(RULES)) {
  Deno.test(name, () => check(REAL, new World()));
  const only = ["work/workers/", "jobs/", "topics/"];
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { file, code, fault, only, folder: "devts/" },
    ["jobs.ts", "topic.ts"],
    (mutant) => assertRejects(() => check({ ...REAL, ...mutant }, new World())),
  ));
}
