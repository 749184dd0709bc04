/** Finds and deletes retired features on servers with replicas, in virtual time. Each rule has a planted fault. */
import {
  assertEquals,
  AssertionError,
  assertMatch,
  assertRejects,
} from "@std/assert";
import { inspect } from "@devts/devts/inspect";
import { Node } from "@devts/node";
import { coordination } from "@devts/node/coordination";
import { objects } from "@devts/node/objects";
import { AdminClient } from "@devts/node/objects/internal";
import { map } from "@devts/node/state";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { simulatedParts } from "@devts/node/testing";
import { VirtualNetwork } from "@devts/routing/testing";
import {
  CATALOGS,
  type Deletion,
  InventoryClient,
  inventoryOf,
} from "../../node/objects/tests/_internals.ts";
import { mutantTest, type Mutation } from "../harness/_mutant.ts";
import { Log } from "../../node/tests/_support.ts";
import { Account, SECRET, shopOf } from "./_shop.ts";

const PARTS = { InventoryClient, inventoryOf };
const THREE = ["a", "b", "c"];

type App<T> = (shop: ReturnType<typeof shopOf>, node: Node) => T;

/** Servers that keep their storages from one deploy to the next. */
class World {
  readonly network = new VirtualNetwork({ seed: 1, latency: 2 });
  readonly storages = new Map<string, Storage>();
  readonly log = new Log();
  voters = ["a"];
  nodes: Node[] = [];

  constructor(readonly parts = PARTS) {}

  get first(): Node {
    return this.nodes.reduce((first) => first);
  }

  /** Replaces all servers. Resolves to the features of the first one. */
  async deploy<T>(app: App<T>, ids = this.voters): Promise<T> {
    const { network, voters, log: logger } = this;
    await this.settle(Promise.all(this.nodes.map((node) => node.close())));
    this.nodes = ids.map((id) => {
      const storage = this.storages.get(id) ?? memoryStorage();
      this.storages.set(id, storage);
      const machine = network.machines.find((one) => one.id === id);
      machine?.crash();
      machine?.restart();
      return new Node({
        ...simulatedParts(machine ?? network.machine(id)),
        logger,
        storage,
        voters,
      });
    });
    const features = this.nodes.map((node) => {
      node.use("planted", (scope) => void this.parts.inventoryOf(scope));
      shopOf(node).accounts("kept");
      return app(shopOf(node), node);
    });
    const join = ids.map((id) => `virtual://${id}`);
    await this.settle(
      Promise.all(
        this.nodes.map((node) =>
          node.start({ listen: `virtual://${node.id}`, join })
        ),
      ),
    );
    await this.pass(2_000);
    return features.reduce((first) => first);
  }

  /** Stores an account, and deploys some servers without accounts. */
  async retireAccounts(before = this.voters, after = before): Promise<void> {
    const accounts = await this.deploy((shop) => shop.accounts(), before);
    await this.settle(accounts.get("ada").deposit());
    await this.deploy(() => {}, after);
  }

  async prepare(names: string[], gone?: string[]): Promise<Deletion> {
    const client = new this.parts.InventoryClient(
      await AdminClient.of(this.first),
    );
    return await this.settle(client.prepare(names, gone));
  }

  async delete(names: string[], gone?: string[]): Promise<void> {
    await this.settle((await this.prepare(names, gone)).run(() => {}));
  }

  catalog(id: string) {
    const catalog = CATALOGS.get(this.storages.get(id) ?? memoryStorage())?.();
    if (catalog) return catalog;
    throw new Error("there is no catalog");
  }

  /** Returns the tables of a server that no longer have a feature. */
  async leftOn(id: string): Promise<string[]> {
    const [names] = await this.catalog(id).names();
    return names.filter((name) => !/^(?:kept|devts\.)/.test(name));
  }

  settle<T>(work: Promise<T>): Promise<T> {
    return this.network.clock.settle(work, 120_000);
  }

  pass(time: number): Promise<unknown> {
    return this.network.clock.pass(time);
  }
}

async function metricsOf(node: Node): Promise<string> {
  const credential = "only-for-this-test";
  const headers = { authorization: `Bearer ${credential}` };
  const response = await inspect(node, { credential })(
    new Request("http://localhost/metrics", { headers }),
  );
  return await response.text();
}

async function retireOrders(world: World): Promise<void> {
  const orders = await world.deploy((shop) => shop.orders(shop.mails()));
  await world.settle(orders.start(SECRET, { id: "17" }));
  await world.pass(1_000);
  await world.deploy(() => {});
}

/** Lets the server use the accounts for a moment. */
async function useBriefly(world: World): Promise<void> {
  await using accounts = shopOf(world.first).accounts();
  await accounts.get("ada").deposit();
}

const RULES: Readonly<
  Record<string, Mutation & { check(world: World): Promise<void> }>
> = {
  "a feature that a node uses stays": {
    async check(world) {
      await world.deploy((
        _,
        node,
      ) => [
        node.use("locks", coordination()),
        node.use(
          "prices",
          map({ storage: world.storages.get("a") ?? memoryStorage() }),
        ),
      ]);
      for (const name of ["kept", "locks", "prices"]) {
        await assertRejects(
          () => world.prepare([name]),
          Error,
          'in use on "a"',
        );
        const users = world.first.use(
          `of ${name}`,
          (scope) => inventoryOf(scope).usersOf(name),
        );
        assertEquals(users, ["a"]);
      }
    },
    file: "client.ts",
    code: "one.users.length > 0 && !one.isDeleting",
    fault: "false",
  },
  "a feature stays if it was used after the last check": {
    async check(world) {
      await world.retireAccounts();
      const inventory = world.first.use("late", inventoryOf);
      const detach = inventory.detach.bind(inventory);
      inventory.detach = (...args) =>
        useBriefly(world).then(() => detach(...args));
      await assertRejects(
        () => world.delete(["accounts"]),
        Error,
        "has used it",
      );
      const accounts = await world.deploy((shop) => shop.accounts());
      assertEquals(await world.settle(accounts.get("ada").deposit()), 3);
    },
    file: "disk_features.ts",
    code: "this.#versionOf(names) !== version",
    fault: "false",
  },
  "a use during the question stops the deletion before its first change": {
    async check(world) {
      await world.deploy((shop) => shop.clicks());
      await world.retireAccounts();
      const { run } = await world.prepare(["accounts", "clicks/topic"]);
      const before = await world.leftOn("a");
      const clicks = shopOf(world.first).clicks();
      await world.settle(clicks.publish(SECRET));
      await assertRejects(() => world.settle(run(() => {})));
      assertEquals(await world.leftOn("a"), before);
    },
    file: "client.ts",
    code: "version !== one.version",
    fault: "false",
  },
  "all voters must take part": {
    async check(world) {
      world.voters = THREE;
      await world.retireAccounts(THREE, ["a", "b"]);
      await assertRejects(
        () => world.delete(["accounts"], ["c"]),
        Error,
        'on "c" are out of reach',
      );
    },
    file: "client.ts",
    code: "...voters, ...holders",
    fault: "...holders",
  },
  "a replica that is down must be skipped, and is cleaned once it returns": {
    async check(world) {
      world.voters = THREE;
      await world.retireAccounts([...THREE, "d"], THREE);
      await assertRejects(() => world.delete(["accounts"]), Error, "--skip d");
      await world.delete(["accounts"], ["d"]);
      await world.deploy(() => {}, [...THREE, "d"]);
      assertEquals(await world.leftOn("d"), ["accounts"]);
      await world.delete(["accounts"]);
      assertEquals(await world.leftOn("d"), []);
    },
    file: "client.ts",
    code: "...voters, ...holders",
    fault: "...voters",
  },
  "items in an outbox keep their target": {
    async check(world) {
      const [accounts] = await world.deploy((shop) =>
        [shop.accounts(), shop.mails()] as const
      );
      for (let n = 0; n < 3; n++) {
        await world.settle(accounts.get("ada").mail("mails"));
      }
      await world.deploy((shop) => shop.accounts());
      await assertRejects(
        () => world.delete(["mails/jobs"]),
        Error,
        '"ada" of "accounts" has items',
      );
    },
    file: "scan.ts",
    code: "isTarget(laneOfRow(name))",
    fault: "false",
  },
  "a run keeps the feature that it awaits": {
    async check(world) {
      await retireOrders(world);
      await assertRejects(
        () => world.delete(["mails/jobs"]),
        Error,
        '"run/17" of "orders/workflow" awaits it',
      );
    },
    file: "scan.ts",
    code: "isTarget(childOf(value))",
    fault: "false",
  },
  "a child keeps its parent, unless both are deleted": {
    async check(world) {
      await retireOrders(world);
      await assertRejects(
        () => world.delete(["orders/workflow"]),
        Error,
        "will answer",
      );
      await world.delete(["orders/workflow", "mails/jobs"]);
      assertEquals(await world.leftOn("a"), []);
    },
    file: "scan.ts",
    code: "isTarget(parentOf(value))",
    fault: "false",
  },
  "a shared coordination forgets the table of owners": {
    async check(world) {
      const locksOf = (node: Node) => node.use("locks", coordination());
      await world.deploy((_, node) =>
        node.use("accounts", objects(Account, { coordination: locksOf(node) }))
      );
      const locks = await world.deploy((_, node) => locksOf(node));
      await world.delete(["accounts"]);
      assertEquals(
        (await world.settle(locks.get("objects/accounts"))).value,
        undefined,
      );
    },
    file: "inventory.ts",
    code: "await this.#forget(stored);",
    fault: ";",
  },
};

for (const [rule, { check, ...fault }] of Object.entries(RULES)) {
  Deno.test(rule, () => check(new World()));
  const folder = "node/objects/inventory/";
  Deno.test(mutantTest(
    `the test finds a broken rule: ${rule}`,
    { ...fault, folder },
    ["client.ts", "service.ts"],
    async (mutant) => {
      // The copies have the same exports.
      const parts = mutant as typeof PARTS;
      await assertRejects(() => check(new World(parts)), AssertionError);
    },
  ));
}

Deno.test("an unused feature is reported until a repeated deletion has reached all replicas, and its name is then free", async () => {
  const world = new World();
  const warnings = (): string[] =>
    world.log.of("warn").filter((line) => line.includes("no server uses"));
  const metrics = async (): Promise<string[]> =>
    (await world.settle(metricsOf(world.first))).match(/^devts_unused.*/gm) ??
      [];
  world.voters = THREE;
  await world.retireAccounts();
  await world.deploy((shop, { id }) => id === "c" && shop.accounts());
  await world.pass(20_000);
  assertEquals(warnings(), []);
  await world.deploy(() => {});
  await world.pass(20_000);
  assertEquals(warnings().length, 3);
  assertMatch(warnings().join(), /"accounts" \(1 key, 1 kB, 1 alarm\)/);
  assertMatch((await metrics()).join(), /waiting\{feature="accounts"\} 1/);

  const { detach } = world.catalog("c");
  world.catalog("c").detach = () => Promise.reject(new Error("the disk fails"));
  await assertRejects(() => world.delete(["accounts"]));
  assertEquals(await world.leftOn("a"), []);
  world.catalog("c").detach = detach;
  await world.delete(["accounts"]);
  for (const id of THREE) assertEquals(await world.leftOn(id), []);
  assertEquals(await metrics(), []);
  const accounts = await world.deploy((shop) => shop.accounts());
  assertEquals(await world.settle(accounts.get("ada").deposit()), 1);
});

Deno.test("a server finishes a deletion whose command has crashed", async () => {
  const world = new World();
  await world.deploy(() => {});
  const steps = [1, 1, null];
  world.catalog("a").names = () => Promise.resolve([[], ["accounts"]]);
  world.catalog("a").purge = () => Promise.resolve(steps.shift() ?? null);
  await world.pass(15_000);
  assertEquals(steps, []);
});

Deno.test("a deletion that fails is reported, and hides no unused feature", async () => {
  const world = new World();
  await world.retireAccounts();
  const catalog = world.catalog("a");
  const [tables] = await catalog.names();
  catalog.names = () => Promise.resolve([tables, ["clicks"]]);
  catalog.purge = () => Promise.reject(new Error("the disk is full"));
  await world.pass(15_000);
  assertMatch(
    world.log.of("warn").join(),
    /no server uses.*"accounts".*"clicks": the disk is full/,
  );
});

Deno.test("a repeated deletion spares the queue that has taken over the name", async () => {
  const world = new World();
  await world.deploy((shop) => shop.accounts("mails"));
  await world.deploy((shop) => shop.mails());
  await world.deploy(() => {});
  await world.delete(["mails"]);
  await assertRejects(() => world.delete(["mails"]), Error, '"mails/jobs"');
});
