/** Queues with `fair`: against the model, and in scenarios that each find a planted fault. */
import { assertEquals, assertRejects } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { jobsWith } from "../jobs.ts";
import { SIZES, type Sizes } from "../owner/sizes.ts";
import type { AddOptions } from "../types.ts";
import { DatabaseCluster, TINY } from "./_database_cluster.ts";
import { runQueue } from "./_simulation.ts";

const FAIR = { fair: true };
/** A long queue whose ring has room for eight tenants. */
const SMALL: Sizes = { ...TINY, page: 8, window: 10_000 };

/** A server, and a client that adds and processes jobs. The data of a job is its name. */
class Scene extends DatabaseCluster {
  async add(
    count: number,
    jobOf: (n: number) => AddOptions & { data: string },
  ): Promise<void> {
    const queue = await this.startClient();
    await this.clock.settle(
      queue.addMany(Array.from({ length: count }, (_, n) => jobOf(n))),
    );
    await this.clock.pass(2_000);
  }

  /** Adds jobs for each of some groups, one group after the other. */
  addGroups(groups: string, each: number): Promise<void> {
    return this.add(groups.length * each, (n) => {
      const group = groups.charAt(n / each);
      return { data: group, group };
    });
  }

  /** Processes the next jobs, and returns their names in order. */
  async run(count: number): Promise<string> {
    const queue = await this.startClient();
    await this.clock.pass(2_000);
    const started: string[] = [];
    const work = queue.work((data) => {
      started.push(data);
      return new Promise((resolve) => this.clock.after(100, () => resolve("")));
    }, { concurrency: 1 });
    await this.clock.passUntil(() => started.length >= count, 30_000);
    await this.clock.settle(Promise.resolve(work[Symbol.asyncDispose]()));
    return started.join("");
  }

  /** Checks that each tenant has one job in each of the next rounds. */
  async assertRounds(tenants: string, count: number): Promise<void> {
    const started = await this.run(count * tenants.length);
    const round = started.slice(0, tenants.length);
    assertEquals(
      [[...round].sort().join(""), started],
      [tenants, round.repeat(count)],
    );
  }
}

async function takeTurns(scene: Scene): Promise<void> {
  await scene.addGroups("ab", 30);
  await scene.add(30, () => ({ data: "c", key: "c", priority: 1 }));
  await scene.assertRounds("abc", 3);
  await scene.add(1, () => ({ data: "q" }));
  await scene.assertRounds("abcq", 1);
  await scene.failOver();
  await scene.assertRounds("abc", 20);
  await scene.moveByBackup();
  await scene.assertRounds("abc", 3);
}

async function keepOrder(scene: Scene): Promise<void> {
  await scene.addGroups("a", 30);
  await scene.add(1, () => ({ data: "1", key: "k", group: "a" }));
  await scene.failOver();
  await scene.add(1, () => ({ data: "2", key: "k", group: "b" }));
  assertEquals((await scene.run(32)).slice(30), "12");
}

async function rebuild(scene: Scene): Promise<void> {
  await scene.add(60, (n) => ({ data: "a", key: `k${n}`, group: "a" }));
  await scene.failOver({});
  await scene.run(10);
  await scene.add(20, () => ({ data: "b", key: "b" }));
  await scene.failOver(FAIR);
  await scene.assertRounds("ab", 5);
  await scene.run(60);
  assertEquals(
    [...scene.stored().rows.keys()].filter((name) =>
      /^x\/(tenant|key)/.test(name)
    ),
    [],
  );
}

async function serveMany(scene: Scene): Promise<void> {
  const tenants = "abcdefghijklmnopqrstuvwxyz0123456789";
  await scene.addGroups(tenants, 10);
  assertEquals(
    new Set(await scene.run(2 * tenants.length)).size,
    tenants.length,
  );
}

type Check = (scene: Scene) => Promise<void>;

const RULES: Record<string, readonly [Check, Sizes, Mutation]> = {
  "tenants take turns, also after a failover and a restore": [
    takeTurns,
    SIZES,
    {
      file: "tenants.ts",
      code: "tenant && this.#leave(tenant)",
      fault: "tenant",
    },
  ],
  "so do those of a long queue": [takeTurns, SMALL, {
    file: "tenants.ts",
    code: "max() < Infinity",
    fault: "false",
  }],
  "a tenant that fills a page has further jobs": [takeTurns, {
    ...SMALL,
    spare: 1e6,
  }, {
    file: "tenant_index.ts",
    code: "name !== last || isEnd",
    fault: "true",
  }],
  "the jobs of a key keep their order in different groups": [keepOrder, SMALL, {
    file: "key.ts",
    code: "this.tenanted > 0;",
    fault: "false;",
  }],
  "the index is rebuilt after an owner without fair": [rebuild, SMALL, {
    file: "keys.ts",
    code: "this.#owner.hasOutdatedTenants()",
    fault: "false",
  }],
  "parked tenants get their turns": [serveMany, SMALL, {
    file: "tenants.ts",
    code: "this.hasParked = true;",
    fault: "",
  }],
};

for (const [name, [check, sizes, fault]] of Object.entries(RULES)) {
  const checkWith = async (create: typeof jobsWith): Promise<void> => {
    const scene = new Scene({ jobsWith: create, sizes }, FAIR);
    await scene.startServer();
    await check(scene);
    assertEquals(scene.isLong, sizes !== SIZES);
  };
  Deno.test(name, () => checkWith(jobsWith));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    {
      ...fault,
      folder: "devts/jobs/",
    },
    ["jobs.ts"],
    async (mutant) => {
      // The same module, with one change.
      await assertRejects(() => checkWith(mutant.jobsWith as typeof jobsWith));
    },
  ));
}

Deno.test("groups take turns only with fair, and each is a short text", async () => {
  const scene = new Scene({ jobsWith, sizes: SIZES }, {});
  await scene.startServer();
  await scene.addGroups("ab", 2);
  assertEquals(await scene.run(4), "aabb");
  const queue = await scene.startClient(FAIR);
  for (const group of ["", "x".repeat(201), "\0"]) {
    await assertRejects(() => queue.add("", { group }), Error, "its group");
  }
});

testSeeds(
  "a fair queue does what its model allows, also if deploys switch fair off and on",
  3,
  async (seed) => {
    await runQueue({ jobsWith, sizes: TINY }, seed, true);
  },
);
