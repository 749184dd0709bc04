/** `onFailed` and `schedules` through failovers and deploys. Each rule has a planted fault. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import type { FailedJob } from "../../define/mod.ts";
import { jobsWith } from "../jobs.ts";
import { type Jobs, PermanentError } from "../mod.ts";
import type { DefinedRules } from "../options.ts";
import { DatabaseCluster, TINY } from "./_database_cluster.ts";
import { testRule } from "./_faults.ts";

const MINUTE = 60_000;
const EACH_MINUTE = "* * * * *";

interface Server {
  readonly queue: Jobs<string, unknown>;
  readonly cleanup: Jobs<FailedJob, void>;
  crash(): void;
  close(): Promise<void>;
}

/** Nodes with two long queues. */
class Scene extends DatabaseCluster {
  constructor(
    readonly create: typeof jobsWith,
    seed = 1,
    wallClock?: () => number,
  ) {
    super(
      { jobsWith: create, sizes: TINY },
      {},
      { seed, ...wallClock && { wallClock } },
    );
  }

  /** A server counts as a worker unless it is a web server. Its worker has ended, so the jobs stay. */
  async start(
    defined: DefinedRules,
    isCallOnly = false,
    hasWorked = !isCallOnly,
  ): Promise<Server> {
    const options = {
      fair: true,
      attempts: 2,
      runTimeout: 3_000,
      lease: 5_000,
    };
    const { node, feature, crash } = await this.startWith(
      isCallOnly,
      (scope) => {
        const queue = scope.use(
          "main",
          this.create<string, unknown>(options, TINY, () => defined),
        );
        if (hasWorked) queue.work(() => {})[Symbol.asyncDispose]();
        const cleanup = scope.use(
          "cleanup",
          this.create<FailedJob, void>(options, TINY),
        );
        return { queue, cleanup };
      },
    );
    return { ...feature, crash, close: () => this.clock.settle(node.close()) };
  }

  /** Starts a server that declares a schedule for each letter. */
  deploy(names: string, isCallOnly = false): Promise<Server> {
    const entries = Array.from(
      names,
      (name) => [name, { cron: EACH_MINUTE, data: name, group: name }],
    );
    return this.start(
      { schedules: Object.fromEntries(entries) },
      isCallOnly,
      true,
    );
  }

  async names({ queue }: Server): Promise<string> {
    return (await this.clock.settle(queue.schedules())).map(({ name }) => name)
      .join("");
  }

  /** Checks that a schedule has added one job in each minute so far. */
  async assertEachMinute({ queue }: Server, group: string): Promise<void> {
    await this.passToSecond(40);
    const jobs = await this.clock.settle(
      Array.fromAsync(queue.list("waiting", { group })),
    );
    const minutes = jobs.map(({ id }) => new Date(id.slice(2)).getUTCMinutes());
    assertEquals(
      minutes,
      Array.from({ length: this.clock.now() / MINUTE }, (_, n) => n + 1),
    );
  }

  passToSecond(second: number): Promise<void> {
    return this.clock.pass(
      (MINUTE + 1_000 * second - this.clock.now() % MINUTE) % MINUTE,
    );
  }
}

async function failInEachWay(create: typeof jobsWith, seed = 1): Promise<void> {
  const scene = new Scene(create, seed);
  const { clock } = scene;
  const random = seededRandom(seed);
  const defined = { onFailed: { name: "queue/cleanup", isFair: true } };
  let server = await scene.start(defined);
  const { queue, cleanup } = await scene.start(defined, true);
  let isCrashed = true;
  const ways: Record<string, (worker: Server) => unknown> = {
    throws: () => Promise.reject(new Error("no")),
    permanent: () => Promise.reject(new PermanentError("no")),
    hangs: () => new Promise(() => {}),
    unstorable: () => () => {},
    succeeds: () => "",
    crashes({ crash }) {
      crash();
      isCrashed = true;
      return new Promise(() => {});
    },
  };
  const inputs = Object.keys(ways).flatMap((data) =>
    Array.from(
      { length: data === "crashes" ? 1 : 4 },
      () => ({ data, group: data, delay: Math.floor(MINUTE * random()) }),
    )
  );
  await clock.settle(queue.addMany(inputs));
  await clock.settle(queue.cancel(await clock.settle(queue.add("throws"))));
  for (let open = 1; open > 0;) {
    assert(clock.now() < 120 * MINUTE, "jobs are stuck");
    if (isCrashed) {
      isCrashed = false;
      const worker = await scene.start(defined, true);
      worker.queue.work((way) => ways[way]?.(worker));
    }
    const before = await clock.settle(queue.counts());
    open = before.waiting + before.running;
    // The crash comes soon after a write, such as that of a failure.
    const [end, size] = [clock.now() + 10_000, scene.log.of("warn").length];
    await clock.passUntil(() =>
      clock.now() >= end || scene.log.of("warn").length > size
    );
    if (random() < 0.8) continue;
    await clock.pass(Math.floor(20 * random()));
    server.crash();
    server = await scene.start(defined);
  }
  await clock.pass(MINUTE);
  const failed = await clock.settle(Array.fromAsync(queue.list("failed")));
  assertEquals(failed.length, 17);
  assertEquals(
    await clock.settle(
      Array.fromAsync(
        cleanup.list("waiting"),
        ({ data, group }) => [data, group],
      ),
    ),
    failed.map((
      { id, key, data, error, group },
    ) => [{ queue: "queue/main", id, key, group, data, error }, group]),
  );
}

testSeeds(
  "onFailed gets one job for each failure, while servers crash",
  1,
  (seed) => failInEachWay(jobsWith, seed + 1),
);
testRule("onFailed covers lost workers", failInEachWay, {
  file: "queue.ts",
  code: "if (onFailed && ",
  fault: "if (onFailed && job.attempts > 0 && ",
});

async function deployAtRandom(
  create: typeof jobsWith,
  seed = 1,
): Promise<void> {
  const scene = new Scene(create, seed);
  const random = seededRandom(seed);
  let server = await scene.deploy("ax");
  await scene.clock.settle(
    server.queue.schedule("m", EACH_MINUTE, { data: "", group: "m" }),
  );
  for (const others of ["", "xy", "y", "y", "x", ""]) {
    await scene.passToSecond(55 + 5 * random());
    const isRolling = random() < 0.5;
    const next = isRolling && await scene.deploy(`a${others}`);
    if (random() < 0.5) server.crash();
    else await server.close();
    await scene.clock.pass(10_000 * random());
    server = next || await scene.deploy(`a${others}`);
    assertEquals(await scene.names(server), `am${others}`);
  }
  for (const name of "am") await scene.assertEachMinute(server, name);
}

testSeeds(
  "schedules follow random deploys, and the others lose no job",
  2,
  (seed) => deployAtRandom(jobsWith, seed + 1),
);
testRule("a deploy leaves the schedules of schedule() alone", deployAtRandom, {
  file: "schedule.ts",
  code: "!row.isDeclared || ",
  fault: "",
});
testRule("a declared schedule keeps its next time", deployAtRandom, {
  file: "schedule.ts",
  code: "isDue || isSame && before",
  fault: "isSame && before && !before.isDeclared",
});

testRule("a declared schedule runs without any call", async (create) => {
  const scene = new Scene(create);
  const schedules = { a: { cron: EACH_MINUTE, group: "a" } };
  const server = await scene.start({ schedules }, false, false);
  await scene.clock.pass(5 * MINUTE);
  await scene.assertEachMinute(server, "a");
}, { file: "queue.ts", code: "own.declared?.size", fault: "false" });

Deno.test("the log names a declared schedule that jobs() keeps, or that a deploy ends", async () => {
  const scene = new Scene(jobsWith);
  for (
    const [defined, names] of [
      [{ schedules: { a: { cron: EACH_MINUTE } } }, "a"],
      [{}, "a"],
      [{ schedules: {} }, ""],
    ] as const
  ) {
    const server = await scene.start(defined);
    assertEquals(await scene.names(server), names);
    await server.close();
  }
  assertMatch(scene.log.of("warn").join(), /"a" goes on.*"a", so it has ended/);
});

for (const isRolling of [true, false]) {
  testRule(
    `a declaration adopts a schedule, which survives a ${
      isRolling ? "rolling" : "full"
    } rollback`,
    async (create) => {
      const scene = new Scene(create);
      const deployOld = async (): Promise<Server> => {
        const old = await scene.deploy("");
        await scene.names(old);
        await scene.clock.settle(
          old.queue.schedule("a", EACH_MINUTE, { data: "", group: "a" }),
        );
        return old;
      };
      await (await deployOld()).close();
      const declaring = await scene.deploy("a");
      await assertRejects(
        () => declaring.queue.unschedule("a"),
        TypeError,
        "`schedules`",
      );
      await scene.passToSecond(58);
      const next = isRolling && await deployOld();
      await declaring.close();
      await scene.clock.pass(5_000);
      const old = next || await deployOld();
      await scene.clock.pass(2 * MINUTE);
      await scene.assertEachMinute(old, "a");
    },
    {
      file: "schedule.ts",
      ...isRolling
        ? { code: "atStart.get(name) ?? (", fault: "null && (" }
        : { code: " ?? this.#ended.get(name)", fault: "" },
    },
  );
}

async function rollBackLate(create: typeof jobsWith): Promise<void> {
  let now = Date.UTC(2030, 1);
  const scene = new Scene(create, 1, () => now);
  const yearly = { cron: "@yearly" };
  const declaring = await scene.start({ schedules: { a: yearly, b: yearly } });
  await scene.names(declaring);
  const [old, web] = [await scene.deploy(""), await scene.start({}, true)];
  await scene.clock.settle(old.queue.schedule("a", "@yearly", { data: "" }));
  await scene.clock.settle(web.queue.schedule("b", "@yearly", { data: "" }));
  now += 25 * 60 * MINUTE;
  await declaring.close();
  assertEquals(await scene.names(old), "a");
}

testRule(
  "after a day, a rollback keeps the schedules of the new owner",
  rollBackLate,
  { file: "schedule.ts", code: "atStart.get(name) ?? ", fault: "" },
);
testRule("after a day, an overruled call has lapsed", rollBackLate, {
  file: "schedule.ts",
  code: "now < at + ROLLBACK",
  fault: "true",
});

testRule(
  "a web tier that is rolled back first keeps its schedule",
  async (create) => {
    const scene = new Scene(create);
    const declaring = await scene.deploy("a");
    const web = await scene.start({ schedules: {} }, true);
    await scene.clock.settle(
      web.queue.schedule("a", EACH_MINUTE, { data: "", group: "a" }),
    );
    declaring.crash();
    await scene.names(await scene.deploy(""));
    await scene.clock.pass(2 * MINUTE);
    await scene.assertEachMinute(web, "a");
    assertMatch(scene.log.of("warn").join(), /"a", but it goes on/);
  },
  { file: "schedule.ts", code: "row.overruled ?? ", fault: "" },
);

testRule(
  "a deploy that changes the times keeps a job that is due",
  async (create) => {
    const scene = new Scene(create);
    const first = await scene.start({
      schedules: { a: { cron: "1 * * * *" } },
    });
    await scene.names(first);
    await first.close();
    await scene.clock.pass(MINUTE);
    const next = await scene.start({
      schedules: { a: { cron: "0 * * * *", group: "a" } },
    });
    await scene.assertEachMinute(next, "a");
  },
  {
    file: "schedule.ts",
    code: "isDue || ",
    fault: "",
  },
);

async function ownOnWebServers(create: typeof jobsWith): Promise<void> {
  const scene = new Scene(create);
  const startWeb = (): Promise<Server> =>
    scene.start({ schedules: {} }, false, false);
  let web = await startWeb();
  const old = await scene.deploy("ax", true);
  await scene.clock.pass(2.5 * MINUTE);
  assertEquals(await scene.names(web), "ax");
  // While both workers run, the newer one decides.
  const next = await scene.deploy("ay", true);
  for (let check = 0; check < 6; check++) {
    await scene.clock.pass(MINUTE / 3);
    assertEquals(await scene.names(web), "ay");
  }
  await next.close();
  await scene.clock.pass(4 * MINUTE);
  assertEquals(await scene.names(web), "ax");
  await old.close();
  await web.close();
  web = await startWeb();
  await scene.clock.pass(2 * MINUTE);
  await scene.assertEachMinute(web, "a");
}

testRule("an owner without workers ends no schedule", ownOnWebServers, {
  file: "schedule.ts",
  code: "own.hasWorked || !own.declared",
  fault: "true",
});
testRule("such an owner follows the newest worker", ownOnWebServers, {
  file: "schedule.ts",
  code: "isLive(known, now) && known.since > since",
  fault: "false",
});

testRule(
  "so does one that uses jobs(), until it has a worker",
  async (create) => {
    const scene = new Scene(create);
    const web = await scene.start({}, false, false);
    const old = await scene.deploy("ax", true);
    await scene.clock.pass(2.5 * MINUTE);
    assertEquals(await scene.names(web), "ax");
    await old.close();
    const next = await scene.deploy("a", true);
    await scene.clock.pass(MINUTE);
    assertEquals(await scene.names(web), "a");
    await scene.assertEachMinute(web, "a");
    await next.close();
    web.queue.work(() => {})[Symbol.asyncDispose]();
    await scene.clock.settle(web.queue.unschedule("a"));
    assertEquals(await scene.names(web), "");
  },
  {
    file: "queue.ts",
    code: "own !== undefined && !own.hasWorked",
    fault: "Boolean(own?.declared && !own.hasWorked)",
  },
);

testRule(
  "or until the workers have gone back to jobs()",
  async (create) => {
    const scene = new Scene(create);
    const web = await scene.start({}, false, false);
    const declaring = await scene.deploy("a", true);
    await scene.clock.pass(MINUTE);
    await declaring.close();
    const { queue } = await scene.start({}, true, true);
    await scene.clock.pass(3 * MINUTE);
    assertEquals(await scene.names(web), "a");
    await scene.clock.settle(queue.unschedule("a"));
    assertEquals(await scene.names(web), "");
  },
  {
    file: "schedule.ts",
    code: "!hasWorked && isLive(known, now)",
    fault: "!hasWorked",
  },
);

async function fillUp(create: typeof jobsWith): Promise<void> {
  const scene = new Scene(create);
  const { settle, pass } = {
    settle: <T>(promise: Promise<T>) => scene.clock.settle(promise),
    pass: (ms: number) => scene.clock.pass(ms),
  };
  const start = async (maxJobs: number) => {
    const { feature, crash } = await scene.startWith(
      false,
      create<string, void>({ maxJobs, attempts: 1 }, TINY),
    );
    return { queue: feature, crash };
  };
  const first = await start(60);
  await settle(first.queue.addMany(Array(60).fill({ data: "mail" })));
  first.queue.work(() => Promise.reject(new Error("down")));
  await pass(10_000);
  assert(scene.isLong);
  first.crash();
  // The stored queue is now above its limit.
  const { queue } = await start(40);
  await settle(queue.schedule("a", "1 * * * *", { data: "a", missed: "skip" }));
  await pass(5 * MINUTE);
  await assertRejects(
    () => settle(queue.add("late")),
    Error,
    "its 0 open and 60 failed jobs leave no room below maxJobs, which is 40; retry or remove",
  );
  assertEquals(await settle(queue.retryAll()), 60);
  const seen: string[] = [];
  queue.work((data) => void seen.push(data));
  await pass(10_000);
  assertEquals(seen, [...Array(60).fill("mail"), "a"]);
}

testRule("a full long queue deletes no failed job", fillUp, {
  file: "table.ts",
  code: 'status === "failed" ||',
  fault: "",
});
testRule("failed jobs count for maxJobs", fillUp, {
  file: "table.ts",
  code: "this.open + this.#counts.failed + jobs",
  fault: "this.open + jobs",
});
testRule("a scheduled job waits for room", fillUp, {
  file: "schedule.ts",
  code: "isFull ||= !queue.add(",
  fault: "queue.add(",
});
