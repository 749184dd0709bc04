/** Idempotency keys and the ids of messages outlast every kind of outage, on both storages, in virtual time. */
import { assertEquals, assertMatch, fail } from "@std/assert";
import { Node } from "@devts/node";
import { databaseStorage } from "@devts/node/internal";
import { KeyedObject } from "@devts/node/objects";
import { simulatedParts } from "@devts/node/testing";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { MemoryFile } from "./_memory_file.ts";
import { backupWith } from "./backup.ts";
import { restoreWith } from "./restore.ts";
import { jobs } from "../jobs/mod.ts";
import { topic } from "../topics/mod.ts";
import { LIMITS, rulesOf } from "../workflows/options.ts";
import { workflowWith } from "../workflows/workflow.ts";
import { MemoryDatabase } from "../../node/database/_memory.ts";
import { Disk, smallObjects } from "../../node/objects/tests/_small.ts";
import { Log } from "../../node/tests/_support.ts";

const MINUTE = 60_000;
const DAY = 1_440 * MINUTE;
const keep = 10 * MINUTE;
const IDS = ["a", "b", "c"];
const ALL = ["call", "emptied", "job", "message", "run"];

function application(node: Node, effects: string[]) {
  class Account extends KeyedObject {
    book(): void {
      effects.push(this.key);
      this.store.set("booked", true);
      if (this.key === "emptied") this.store.clear();
    }
  }
  const queue = node.use("queue", jobs<string>({ keep }));
  queue.work((data) => void effects.push(data));
  return {
    node,
    queue,
    accounts: node.use("accounts", smallObjects(Account, 4)),
    events: node.use("events", topic<string>()),
    runs: node.use(
      "runs",
      workflowWith<string, unknown>(
        async (step) => {
          await step.do("work", () => void effects.push("run"));
        },
        {},
        rulesOf({ keep }, { ...LIMITS, partitions: 2 }),
      ),
    ),
  };
}

class Cluster {
  readonly network = new VirtualNetwork({ seed: 1, latency: 1 });
  readonly clock = this.network.clock;
  database = new MemoryDatabase(this.clock, 1);
  readonly log = new Log();
  readonly #disks = new Map<string, Disk>();
  readonly #servers = new Map<string, ReturnType<typeof application>>();
  readonly #effects: string[] = [];
  readonly #positions = new Set<unknown>();

  constructor(readonly hasDisks: boolean, readonly ids: string[]) {}

  get server(): ReturnType<typeof application> {
    return this.#servers.values().next().value ?? fail("no server runs");
  }

  machine(id: string): VirtualMachine | undefined {
    return this.network.machines.find((one) => one.id === id);
  }

  async start(ids = this.ids): Promise<void> {
    for (const id of ids) {
      if (this.machine(id)) this.machine(id)?.restart();
      else this.network.machine(id, { start: (one) => this.#run(one) });
    }
    await this.clock.passUntil(() => this.#servers.size === this.ids.length);
    await this.clock.pass(15_000);
  }

  crash(ids = IDS): void {
    for (const id of ids) {
      this.machine(id)?.crash();
      this.#servers.delete(id);
    }
  }

  async drain(ids = IDS): Promise<void> {
    await this.clock.settle(
      Promise.all(ids.map((id) => this.#servers.get(id)?.node.drain())),
    );
    this.crash(ids);
  }

  async deploy(): Promise<void> {
    for (const id of IDS) {
      await this.drain([id]);
      await this.start([id]);
    }
  }

  async backup(freeze: boolean): Promise<MemoryFile> {
    const file = new MemoryFile();
    await this.clock.settle(
      backupWith(file, this.server.node, "file", { freeze }),
    );
    return file;
  }

  /** Restores a file into an empty storage, two days later. */
  async restore(file: MemoryFile): Promise<void> {
    this.crash();
    this.#disks.clear();
    await this.clock.pass(2 * DAY);
    this.database = new MemoryDatabase(this.clock, 1);
    await this.start();
    await this.clock.settle(restoreWith(file, this.server.node, "file", {}));
  }

  /** Sends a request with an id to each feature. Resolves to those that have taken effect. */
  async request(id: string): Promise<string[]> {
    const { accounts, queue, events, runs } = this.server;
    const [position] = await this.clock.settle(Promise.all([
      events.publish("message", { id }),
      accounts.get("call", { idempotencyKey: id }).book(),
      accounts.get("emptied", { idempotencyKey: id }).book(),
      queue.add("job", { id }),
      runs.start("work", { id }),
    ]));
    if (!this.#positions.has(position)) this.#effects.push("message");
    this.#positions.add(position);
    await this.clock.pass(3_000);
    return this.#effects.splice(0).sort();
  }

  async #run(machine: VirtualMachine): Promise<void> {
    const { id } = machine;
    const disk = this.#disks.get(id) ?? new Disk();
    this.#disks.set(id, disk);
    const stored = this.hasDisks
      ? { storage: disk.attach(machine), voters: this.ids }
      : {
        storage: databaseStorage(
          "test",
          (one) => this.database.connect(one),
          false,
        ),
      };
    const node = new Node({
      ...simulatedParts(machine),
      ...stored,
      insecure: true,
      logger: this.log,
    });
    const server = application(node, this.#effects);
    await node.start({
      listen: `virtual://${id}`,
      join: this.ids.map((one) => `virtual://${one}`),
    });
    this.#servers.set(id, server);
  }
}

async function crashFor(cluster: Cluster, time: number): Promise<void> {
  cluster.crash();
  await cluster.clock.pass(time);
  await cluster.start();
}

const OUTAGES: Record<string, (cluster: Cluster) => Promise<void>> = {
  "a crash of all servers": (cluster) => crashFor(cluster, 2 * DAY),
  "an outage that ends just before the window": (cluster) =>
    crashFor(cluster, keep - MINUTE),
  async "two crashes and a deploy"(cluster) {
    await crashFor(cluster, DAY);
    await crashFor(cluster, DAY);
    await cluster.deploy();
  },
  async "a pause of all servers"(cluster) {
    for (const id of IDS) cluster.machine(id)?.pause();
    await cluster.clock.pass(DAY);
    for (const id of IDS) cluster.machine(id)?.resume();
  },
  async "the loss of the quorum or the database"(cluster) {
    const lost = cluster.hasDisks ? IDS.slice(1) : [];
    cluster.crash(lost);
    for (const id of IDS) cluster.database.cutOff.add(id);
    // Slow failures spare the test most retries.
    cluster.database.latency = 4_000;
    await cluster.clock.pass(16 * MINUTE);
    cluster.database.latency = 1;
    cluster.database.cutOff.clear();
    await cluster.start(lost);
  },
  async "the restore of an old backup"(cluster) {
    await cluster.restore(await cluster.backup(false));
  },
  async "a move after a long freeze"(cluster) {
    await cluster.backup(true);
    await cluster.clock.pass(11 * MINUTE);
    await cluster.restore(await cluster.backup(true));
  },
};

for (const storage of ["disks", "a database"]) {
  const test = (
    name: string,
    run: (cluster: Cluster) => Promise<void>,
    ids = IDS,
  ): void =>
    Deno.test(`${name}, with ${storage}`, async () => {
      const cluster = new Cluster(storage === "disks", ids);
      await cluster.start();
      assertEquals(await cluster.request("first"), ALL);
      await run(cluster);
    });

  for (const [name, outage] of Object.entries(OUTAGES)) {
    test(`ids outlast ${name}`, async (cluster) => {
      await outage(cluster);
      // By then, sweeps and evictions have run.
      await cluster.clock.pass(3 * MINUTE);
      assertEquals(await cluster.request("other"), ALL);
      // Jobs and runs expire by the time of day.
      assertEquals(await cluster.request("first"), ["job", "run"]);
      const warnings = cluster.log.of("warn").join();
      assertMatch(warnings, /drops the message "first"/);
      assertMatch(warnings, /the job "first" is added again/);
    });
  }

  for (
    const name of ["a crash of all servers", "the restore of an old backup"]
  ) {
    test(`expired ids do not come back with ${name}`, async (cluster) => {
      await cluster.clock.pass(17 * MINUTE);
      await OUTAGES[name]?.(cluster);
      assertEquals(await cluster.request("first"), ALL);
    });
  }

  test("a clean stop of the only server is no outage", async (cluster) => {
    for (let day = 0; day < 3; day++) {
      await cluster.clock.settle(cluster.server.node.close());
      await crashFor(cluster, DAY);
      // The first sweep deletes the results of calls.
      await cluster.clock.pass(1.5 * MINUTE);
      assertEquals(await cluster.request("first"), ALL);
    }
    assertEquals(cluster.log.of("warn").join().match(/outage/), null);
  }, ["a"]);

  test("ids expire although the servers keep crashing", async (cluster) => {
    await crashFor(cluster, DAY);
    for (let i = 0; i < 6; i++) {
      await cluster.clock.pass(2 * MINUTE);
      await crashFor(cluster, 1_000);
    }
    await cluster.request("other");
    assertEquals(await cluster.request("first"), ALL);
  });

  test("a deploy does not extend the windows", async (cluster) => {
    const end = cluster.clock.now() + keep + 10_000;
    await cluster.clock.pass(keep - 1.5 * MINUTE);
    await cluster.deploy();
    await cluster.clock.pass(end - cluster.clock.now());
    await cluster.request("other");
    assertEquals(await cluster.request("first"), ALL);
  });
}
