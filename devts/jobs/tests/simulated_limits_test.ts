/** `perGroup` and `ratePerGroup`: against the model, and in scenarios that each find a planted fault. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { jobs, jobsWith } from "../jobs.ts";
import { SIZES } from "../owner/sizes.ts";
import type { AddOptions, Jobs, JobsOptions } from "../types.ts";
import { DatabaseCluster, TINY } from "./_database_cluster.ts";
import { testRule } from "./_faults.ts";
import { runQueue } from "./_simulation.ts";

/** A server, and a client whose handler hangs for the group "h". */
class Scene extends DatabaseCluster {
  queue!: Jobs<string, string>;
  #started: string[] = [];

  static async start(
    create: typeof jobsWith,
    options: JobsOptions,
    sizes = TINY,
  ): Promise<Scene> {
    const scene = new Scene({ jobsWith: create, sizes }, options);
    await scene.startServer();
    await scene.work();
    return scene;
  }

  async work(): Promise<void> {
    this.queue = await this.startClient();
    this.queue.work((_, { group = "-" }) => {
      this.#started.push(group);
      return group === "h" ? new Promise(() => {}) : "";
    });
  }

  /** Adds a job for each letter, which is its group. */
  async add(groups: string, options: AddOptions = {}): Promise<void> {
    const inputs = Array.from(
      groups,
      (group) => ({ data: "", group, ...options }),
    );
    await this.clock.settle(this.queue.addMany(inputs));
  }

  /** Lets time pass, and returns the sorted groups of the jobs that have started since the last call. */
  async startsIn(ms: number): Promise<string> {
    await this.clock.pass(ms);
    return this.#started.splice(0).sort().join("");
  }
}

for (const sizes of [SIZES, TINY]) {
  const kind = sizes === TINY ? "long" : "short";
  testRule(
    `beside a tenant whose jobs hang, the others keep the remaining slots of a ${kind} queue`,
    async (create) => {
      const scene = await Scene.start(create, { perGroup: 2 }, sizes);
      await scene.add("h".repeat(40) + "aaab");
      assertEquals(await scene.startsIn(2_000), "aaabhh");
      await scene.failOver();
      await scene.add("haaab");
      assertEquals(await scene.startsIn(5_000), "aaab");
      assertEquals(scene.isLong, sizes === TINY);
    },
    sizes === TINY
      ? {
        file: "ready_queue.ts",
        code: "if (!this.tenants) return",
        fault: "return",
      }
      : {
        file: "group_limits.ts",
        code: "!isSpent && this.hasSlot(entry)",
        fault: "!isSpent",
      },
  );
}

async function keepRate(
  create: typeof jobsWith,
  groups = "abcdefgijk",
): Promise<void> {
  const scene = await Scene.start(create, {
    ratePerGroup: { limit: 1, window: 100_000 },
    idle: 1e6,
  });
  await scene.add(groups.repeat(60 / groups.length));
  assertEquals(await scene.startsIn(10_000), groups);
  // They take the place of the held jobs in memory.
  await scene.add("y".repeat(20), { delay: 1e9 });
  assertEquals(await scene.startsIn(100_000), groups);
  await scene.failOver();
  await scene.moveByBackup();
  await scene.work();
  await scene.add("z");
  assertEquals(await scene.startsIn(5_000), "z");
  assertEquals(await scene.startsIn(90_000), groups);
}

testRule("the rate of a tenant survives a failover and a restore", keepRate, {
  file: "table.ts",
  code: "this.groups.restoreRate(name)",
  fault: "",
});
testRule(
  "a tenant that is held is remembered without its jobs",
  (create) => keepRate(create, "a"),
  {
    file: "tenants.ts",
    code: " && !tenant.isHeld",
    fault: "",
  },
);
testRule("the alarm releases a tenant", keepRate, {
  file: "queue.ts",
  code: "jobs.groups.wakes.first?.number ?? ",
  fault: "",
});

testRule(
  "an attempt counts for its group after its job was replaced",
  async (create) => {
    const scene = await Scene.start(create, { perGroup: 1 });
    await scene.add("h", { id: "x" });
    assertEquals(await scene.startsIn(1_000), "h");
    await scene.add("a", { id: "x", replace: true });
    await scene.failOver();
    await scene.add("ha");
    assertEquals(await scene.startsIn(5_000), "a");
  },
  { file: "table.ts", code: " || group !== this.groups.of(entry)", fault: "" },
);

/** Returns a scene in which a job of the group "h" hangs after its cancellation, and another one waits. */
async function afterCancel(
  create: typeof jobsWith,
  options: AddOptions = {},
): Promise<Scene> {
  const scene = await Scene.start(create, { perGroup: 1, concurrency: 1 });
  await scene.add("h", { id: "x", ...options });
  await scene.add("h");
  assertEquals(await scene.startsIn(1_000), "h");
  await scene.clock.settle(scene.queue.cancel("x"));
  return scene;
}

async function keepSlot(create: typeof jobsWith): Promise<void> {
  const scene = await afterCancel(create, { key: "k", runTimeout: 200_000 });
  await scene.add("a", { key: "k" });
  assertEquals(await scene.startsIn(20_000), "");
  await scene.clock.settle(scene.queue.remove("x"));
  assertEquals(await scene.startsIn(74_000), "a");
  assertMatch(scene.log.of("warn").join(), /"x" was cancelled .* of "h"/);
  await scene.failOver();
  assertEquals(await scene.startsIn(60_000), "");
  assertEquals(await scene.startsIn(50_000), "h");
}

testRule(
  "a cancelled attempt keeps the slot of its group until its handler ends, and its key until it is removed",
  keepSlot,
  {
    file: "aborted_attempts.ts",
    code: '[worker, "", group, true];',
    fault: '[worker, "", "", true];',
  },
);
testRule("the worker reports that handler", keepSlot, {
  file: "queue.ts",
  code: "this.#jobs.aborted.report(worker, demand.aborting);",
  fault: "",
});
testRule(
  "that slot is free soon after its worker has crashed",
  async (create) => {
    const scene = await afterCancel(create);
    await scene.clock.settle(scene.queue.remove("x"));
    assertEquals(await scene.startsIn(10_000), "");
    scene.crashClients();
    await scene.work();
    assertEquals(await scene.startsIn(6_000), "h");
  },
  {
    file: "aborted_attempts.ts",
    code: "if (end > now) break;",
    fault: "break;",
  },
);

testRule(
  "a handler that hangs does not count again for a later job with its id",
  async (create) => {
    const scene = await Scene.start(create, { perGroup: 2 });
    for (const runTimeout of [1e6, 2_000]) {
      await scene.add("h", { id: "x", runTimeout });
      assertEquals(await scene.startsIn(1_000), "h");
      await scene.clock.settle(scene.queue.remove("x"));
      await scene.clock.pass(6_000);
    }
    await scene.add("hh");
    assertEquals(await scene.startsIn(20_000), "h");
  },
  { file: "aborted_attempts.ts", code: "left.splice(at, 1);", fault: "" },
);

testRule(
  "groups that share a key keep their own limits, and the log warns",
  async (create) => {
    const scene = await Scene.start(create, { perGroup: 1 });
    await scene.add("h");
    await scene.clock.settle(scene.queue.pause());
    await scene.add("a", { key: "k" });
    await scene.add("h", { key: "k", id: "x" });
    await scene.add("a", { priority: -1 });
    await scene.clock.settle(scene.queue.resume());
    assertEquals(await scene.startsIn(2_000), "ah");
    await scene.clock.settle(scene.queue.remove("x"));
    assertEquals(await scene.startsIn(2_000), "a");
    assert(
      scene.log.of("warn").some((line) => line.includes('share the key "k"')),
    );
  },
  {
    file: "ready_queue.ts",
    code: 'this.tenants?.release(entry.tenant ?? "");',
    fault: "",
  },
);

Deno.test("a job that would escape ratePerKey is refused, and a stored one runs", async () => {
  const scene = await Scene.start(jobsWith, { fair: true });
  await scene.add("aaa", { delay: 20_000 });
  await scene.failOver({
    fair: true,
    ratePerKey: { limit: 1, window: 60_000 },
  });
  await scene.work();
  await assertRejects(() => scene.add("a"), TypeError, "ratePerGroup");
  assertEquals(await scene.startsIn(21_000), "aaa");
});

Deno.test("malformed limits and groups are refused", async () => {
  assertThrows(() => jobs({ perGroup: 0 }), RangeError, "perGroup");
  assertThrows(() => jobs({ perGroup: 1, fair: false }), TypeError, "fair");
  const { queue } = await Scene.start(jobsWith, { fair: true });
  for (const group of [undefined, "", 7]) {
    const options: object = { group };
    await assertRejects(
      () => queue.removeAll("waiting", options),
      TypeError,
      "group",
    );
  }
});

testSeeds(
  "a queue with limits for groups does what its model allows",
  3,
  async (seed) => {
    await runQueue({ jobsWith, sizes: TINY }, seed, "limited");
  },
);
