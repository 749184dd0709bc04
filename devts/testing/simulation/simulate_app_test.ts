import { memory } from "@devts/transport/memory";
import {
  assert,
  assertAlmostEquals,
  assertArrayIncludes,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
  fail,
} from "@std/assert";
import { define, mount } from "../../define/mod.ts";
import { jobs } from "../../jobs/mod.ts";
import { testClock } from "../test_clock.ts";
import { Counter, failureOf, type Options, simulate } from "./_support.ts";
import { simulateApp } from "./simulate_app.ts";

/** Three clients add to a counter, and send their requests again without a key. */
const COUNTING: Options<Counter> = {
  env: () => new Counter(),
  run: (sim) =>
    Promise.all(
      ["a1", "a2", "a3"].map((id) =>
        sim.request(`add ${id}`, ({ env }) => env.add(id))
      ),
    ),
  check: (_, { env }) => assertEquals(env.count, 3, "wrong count"),
};

Deno.test("a failure is shrunk to one fault, and tells only of the requests that went wrong", async () => {
  const seen = new Set<number>();
  for (let seed = 1; seen.size < 5; seed = Math.max(...seen) + 1) {
    const error = await failureOf({ ...COUNTING, seed });
    seen.add(error.seed);
    const story = error.message.split("\n").filter((x) => / s [! ] /.test(x));
    assertEquals(story.filter((line) => line.includes(" ! ")).length, 1);
    const told = new Set(story.join().match(/a\d/g));
    const doubled = [...told].filter((id) =>
      story.filter((line) => line.includes(`env.add('${id}')`)).length > 1
    );
    assert(told.size > 0 && story.length <= 16, error.message);
    assertEquals(doubled, [...told], error.message);
    assertStringIncludes(error.message, `{ seed: ${error.seed}, seeds: 1 }`);
    assertStringIncludes(String(error.cause), "wrong count");
  }
});

Deno.test("a story counts the lines that it omits", async () => {
  const { message, trace } = await failureOf({
    ...COUNTING,
    run: (sim) =>
      sim.request("add a1", async ({ env }) => {
        for (let n = 0; n < 30; n++) await env.add();
      }),
  });
  assertStringIncludes(message, "The run without faults fails in check()");
  const shown = message.split("\n").filter((line) => trace.includes(line));
  const omitted = Array.from(
    message.matchAll(/(\d+) more line/g),
    (x) => Number(x[1]),
  );
  assertEquals(omitted.reduce((a, b) => a + b, shown.length), trace.length);
});

Deno.test("a failure says so if state outside of the simulation keeps it from repeating", async () => {
  let runs = 0;
  const { message } = await failureOf({
    run: (sim) => sim.sleep(++runs),
    check: () => assert(runs < 3),
  });
  assertStringIncludes(message, "does not repeat");
  assert(!message.includes("Repeat it"));
});

Deno.test("a failure says so if all runs share a fake", async () => {
  const shared = new Counter();
  const { message } = await failureOf({ ...COUNTING, env: () => shared });
  assertStringIncludes(message, "keeps state outside of setup() and env()");
});

Deno.test("work that is late passes, and work that is too late fails", async () => {
  const late = (delay: number): Options<Counter> => ({
    env: () => new Counter(),
    faults: ["clock"],
    run: (sim) => void setTimeout(() => sim.env.count++, delay),
    check: (_, { env }) => assertEquals(env.count, 1),
  });
  await simulate(late(80_000));
  await failureOf(late(120_000));
});

Deno.test("a pass says what it has tried, and what no fault has met", async () => {
  const lines: string[] = [];
  const report = await simulate({
    env: () => ({ first: new Counter(), second: new Counter() }),
    run: (sim) =>
      sim.request(
        "add a1",
        ({ env }) => env.first.add().then(() => env.second.add()),
      ),
    faults: ["slow"],
    moments: /env.first/,
    seed: 5,
    log: (line) => lines.push(line),
  });
  assertEquals(Object.keys(report.faults), ["slow"]);
  assertEquals(report.seeds, 3);
  assertEquals(report.untested, ["env.second.add", 'request "add"']);
  assertEquals(
    lines.at(-1),
    `simulateApp: the seeds 5 to 7 pass, with these faults: ${report.faults.slow} slow. No fault has met: env.second.add, request "add".`,
  );
});

Deno.test("faults also meet code that only runs after another fault", async () => {
  const { faults, untested } = await simulate({
    env: () => ({ work: new Counter(), undo: new Counter() }),
    run: (sim) =>
      sim.request("add a1", ({ env }) => env.work.add().catch(env.undo.add)),
    faults: ["error"],
    seeds: 30,
  });
  assert(Number(faults.error) >= 30);
  assertEquals(untested, ['request "add"']);
});

Deno.test("a time limit ends a search that has no number of seeds", async () => {
  const { seeds } = await simulate({ seeds: 1e9, timeLimit: 0.001 });
  assertEquals(seeds, 1);
});

Deno.test("a simulation without faults does not pass", async () => {
  for (const options of [{ faults: [] }, { moments: /nothing/ }]) {
    await assertRejects(
      () => simulate(options),
      Error,
      "no fault has happened",
    );
  }
  await assertRejects(
    () => simulate({ faults: ["crash", "slow"] }),
    Error,
    'the fault "slow": the application has no moment for it',
  );
});

Deno.test("a failure names the part that has thrown", async () => {
  const fail = (): never => {
    throw new Error("boom");
  };
  const parts: Record<string, Options<undefined>> = {
    "the start of a server": { next: fail, servers: 1 },
    "run()": { run: (sim) => sim.request("x", fail, { attempts: 2 }) },
    "a timer": { run: () => setTimeout(fail, 5) },
    "an unhandled rejection": { run: () => void Promise.resolve().then(fail) },
    'the action "x"': { actions: { x: fail } },
  };
  for (const [part, options] of Object.entries(parts)) {
    const { message } = await failureOf(options);
    assertStringIncludes(message, `fails in ${part}: boom`);
  }
});

Deno.test("a run that cannot end fails with its cause", async () => {
  const hanging = await failureOf({
    servers: 1,
    run: (sim) =>
      sim.request("wait w1", () => new Promise(() => {}), { attempts: 1e9 }),
  });
  assertStringIncludes(hanging.message, '"wait w1" has no answer after 20');
  const spinning = await failureOf({
    async run(sim) {
      for (;;) await sim.sleep(0);
    },
  });
  assertStringIncludes(spinning.message, "a loop never lets time pass");
});

Deno.test("a check that returns false fails", async () => {
  const { message } = await failureOf({ check: () => false });
  assertStringIncludes(message, "fails in check(): it has returned false");
});

Deno.test("a route may take longer than 15 s if its client waits", async () => {
  const slow = (timeout: number): Options<undefined> => ({
    faults: ["clock"],
    run: (sim) =>
      sim.request("slow", () => new Promise((end) => setTimeout(end, 16_000)), {
        attempts: 1,
        timeout,
      }),
  });
  await simulate(slow(17_000));
  assertMatch((await failureOf(slow(15_000))).message, /no answer .* 15000 ms/);
});

Deno.test("the check waits for the retry of a job, which may do harm late", async () => {
  const { message } = await failureOf({
    env: () => new Counter(),
    servers: 1,
    faults: ["error"],
    setup(node, { env }) {
      const queue = node.use("add", jobs<null>({ backoff: 40_000 }));
      queue.work(() => env.add());
      node.on("add", () => queue.add(null));
      return { node, env };
    },
    run: (sim) => sim.request("add", ({ node }) => node.request("s1", "add")),
    check: (_, { env }) => assert(env.count < 2, "doubled"),
  });
  assertStringIncludes(message, "doubled");
});

/** A client adds one job, which adds to a counter. */
function oneJob(backoff: number, delay = 0): Options<Counter> {
  return {
    env: () => new Counter(),
    servers: 1,
    setup(node, { env }) {
      const queue = node.use("add", jobs<null>({ backoff, attempts: 9 }));
      queue.work(() => env.add());
      node.on("add", () => queue.add(null, { id: "a1", delay }));
      return { node, env };
    },
    run: (sim) => sim.request("add", ({ node }) => node.request("s1", "add")),
    check: (_, { env }) => assert(env.count > 0, "missing"),
  };
}

Deno.test("work that runs only while the check is repeated is untested, and that of the check is not", async () => {
  const { untested } = await simulate({
    ...oneJob(1_000, 90_000),
    faults: ["pause"],
    setup(node, server) {
      node.on("count", () => server.env.count);
      return oneJob(1_000, 90_000).setup?.(node, server) ?? fail();
    },
    check: async ({ node }) => await node.request("s1", "count") === 1,
  });
  assertArrayIncludes(untested, ["add", "env.add"]);
  assert(!untested.includes('event "count"'));
});

Deno.test("a retry that is due after minutes is no mistake", async () => {
  await simulate({ ...oneJob(300_000), faults: ["error"], seeds: 6 });
});

Deno.test("a check that passes hours later fails, unless a retry has succeeded", async () => {
  const options = oneJob(30 * 86_400_000);
  let start = 0;
  await failureOf({
    ...options,
    faults: ["error"],
    run: (sim) => (start = Date.now(), options.run?.(sim)),
    check: (_, { env }) => env.count > 0 || Date.now() - start > 3_600_000,
    seeds: 6,
  });
});

Deno.test("a pass and a failure name a retry that the check has not seen", async () => {
  const caveat = /unfinished at the check: add\. .* shorter backoff/;
  const options = { ...oneJob(30 * 86_400_000), faults: ["error"] } as const;
  assertMatch((await failureOf(options)).message, caveat);
  const lines: string[] = [];
  await simulate({ ...options, check() {}, log: (line) => lines.push(line) });
  assertMatch(lines.join(), caveat);
});

Deno.test("skip() lets the servers recover from faults first, and still takes only its time", async () => {
  const DAY = 86_400_000;
  const trials = define.withEnv<Counter>().workflow("trials", async (step) => {
    await step.do("mail", ({ env }) => env.add());
    await step.sleep("trial", 3 * DAY);
  });
  await simulateApp({
    env: () => new Counter(),
    setup: (node, { env }) => mount(node, { trials }, { env }),
    async run(sim) {
      await sim.request(
        "start",
        (app) => app.trials.start(undefined, { id: "t1" }),
      );
      const before = Date.now();
      await sim.skip(4 * DAY);
      assertAlmostEquals(Date.now() - before, 4 * DAY, 1);
    },
    check: async (app) => (await app.trials.get("t1"))?.state === "done",
    seeds: 3,
    log() {},
  });
});

Deno.test("an action may skip", async () => {
  await simulate({ actions: { wait: (sim) => sim.skip(86_400_000) } });
});

Deno.test("skip() lets days pass, and no client gives up meanwhile", async () => {
  const DAYS = 30 * 86_400_000;
  await simulate({
    faults: ["pause"],
    async run(sim) {
      const before = Date.now();
      const answer = sim.request("now", () => {
        if (Date.now() - before < DAYS) throw new Error("too early");
        return Date.now();
      });
      await sim.skip(DAYS);
      assert(await answer - before >= DAYS);
    },
  });
});

Deno.test("a restore takes the disks back, and leaves env as it is", async () => {
  const { message } = await failureOf({
    env: () => new Counter(),
    servers: 1,
    faults: ["restore"],
    async setup(node, { env, disk }) {
      const table = await disk.open({ cluster: "c", name: "rows" });
      const rows = (await Array.fromAsync(table.read())).flat();
      node.on("rows", () => rows.length);
      node.on("write", async () => {
        rows.push({ key: "k", value: Uint8Array.of(1) });
        await table.commit(rows);
        await env.add();
      });
      return { node, env };
    },
    run: (sim) =>
      sim.request("write", ({ node }) => node.request("s1", "write")),
    check: async ({ node }, { env }) =>
      assert(
        Number(await node.request("s1", "rows")) >= Math.min(env.count, 1),
      ),
  });
  assertStringIncludes(message, "all servers are restored from that copy");
});

Deno.test("the application may start its node with the addresses of production", async () => {
  await simulate({
    async setup(node) {
      await node.start({ listen: "tcp://0.0.0.0:7946", join: "tcp://db:7946" });
      return { node, env: undefined };
    },
    check: ({ node }) => assertEquals(node.members.size, 2),
  });
});

Deno.test("a picture has a lane for each server, and the texts of users stay text", async () => {
  const folder = await Deno.makeTempDir();
  const picture = `${folder}/new/run.svg`;
  try {
    await simulate({ picture, servers: 4 });
    const passed = await Deno.readTextFile(picture);
    assertStringIncludes(passed, "Seed 3 passes");
    assertEquals(passed.match(/class="lane"/g)?.length, 4);
    await failureOf({
      ...COUNTING,
      picture,
      run: (sim) => sim.request('<b>"\0', ({ env }) => env.add("</text>&")),
      check() {
        throw new Error("<script>\ud800");
      },
    });
    const failed = await Deno.readTextFile(picture);
    assertStringIncludes(failed, "env.add('&#60;/text&#62;&#38;')");
    assertEquals(failed.match(/<script|<b>|\0/), null);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("wrong options are refused with their cause", async () => {
  const wrong: readonly (readonly [object, string])[] = [
    [{ seds: 3 }, "seeds"],
    [{ check: undefined }, "`check` must be a function"],
    [{ env: new Counter() }, "`env` must be a function"],
    [{ env: () => Promise.resolve() }, "not a promise"],
    [{ seeds: 0 }, "`seeds` must be a whole number from 1"],
    [{ servers: "3" }, "`servers` must be a whole number"],
    [{ timeLimit: NaN }, "`timeLimit` must be a number of ms"],
    [{ faults: ["kill"] }, "an array with some of crash, blackout"],
    [{ faults: ["rollback"] }, "needs the option `next`"],
    [{ actions: { crash() {} } }, "the name of a fault"],
    [{ moments: "env" }, "a regular expression"],
    [{ picture: "run.png" }, 'ends with ".svg"'],
    [{ database: { query() {}, exec() {} } }, "a PGlite in memory"],
    [{ node: () => ({ transport: memory() }) }, "the option `transport`"],
  ];
  for (const [options, cause] of wrong) {
    await assertRejects(() => simulate(options), Error, cause);
  }
  await simulate({
    run(sim) {
      assertThrows(() => sim.sleep(NaN), RangeError);
      assertThrows(() => sim.request("", () => {}), TypeError, "a title");
      assertThrows(
        () => sim.request("x", () => {}, { server: "a" }),
        RangeError,
      );
    },
  });
});

Deno.test("a simulation excludes a test clock and another simulation", async () => {
  {
    using _clock = testClock();
    await assertRejects(() => simulate(), Error, "one after the other");
  }
  const ends = await Promise.allSettled([simulate(), simulate()]);
  assertEquals(ends.map(({ status }) => status), ["fulfilled", "rejected"]);
  const { message } = await failureOf({ run: () => testClock() });
  assertStringIncludes(message, "use sim.skip()");
});
