/** What the function of a workflow can do with its steps. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertNotEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../node/tests/_support.ts";
import {
  PermanentError,
  RetryLater,
  type Step,
  workflow,
  WorkflowError,
} from "../mod.ts";
import { DAY, HOUR, idsOf, Lab, MINUTE, START } from "./_lab.ts";

Deno.test("a run sleeps, retries a step with backoff, and compensates", async () => {
  await using lab = new Lab();
  const note = (name: string): void =>
    void lab.seen.push([name, Date.now() - START]);
  const flow = await lab.deploy(async (step, user: string) => {
    await step.do("mail", () => note(`mail ${user}`));
    await step.sleep("rest", DAY);
    await step.sleep("until", new Date(START + 3 * DAY));
    await step.do("provision", ({ attempt }) => {
      note(`provision ${attempt}`);
      throw new Error("500");
    }).catch(() => step.do("refund", () => note("refund")));
    return "refunded";
  }, { backoffJitter: 0 });
  const id = await flow.start("ada");
  await lab.clock.advance(3 * DAY - 1);
  assertEquals(lab.seen, [["mail ada", 0]]);
  assertEquals((await flow.get(id))?.due, START + 3 * DAY);
  await lab.clock.advance(HOUR);
  assertEquals(lab.seen.slice(1), [
    ["provision 1", 3 * DAY],
    ["provision 2", 3 * DAY + 1_000],
    ["provision 3", 3 * DAY + 3_000],
    ["refund", 3 * DAY + 3_000],
  ]);
  assertEquals(await flow.result(id), "refunded");
  const run = await flow.get(id);
  assertEquals([run?.input, run?.result], ["ada", "refunded"]);
  assertEquals(
    run?.steps.map(({ name, state, attempts }) => [name, state, attempts]),
    [
      ["mail", "done", 1],
      ["rest", "done", 0],
      ["until", "done", 0],
      ["provision", "failed", 3],
      ["refund", "done", 1],
    ],
  );
  assertMatch(run?.steps[3]?.error?.stack ?? "", /^500\n.*steps_test/);
});

Deno.test("parallel steps are bounded, and Promise.all and allSettled can be results", async () => {
  await using lab = new Lab();
  let [running, most] = [0, 0];
  const flow = await lab.deploy(async (step) => {
    const load = async (n: number): Promise<void> => {
      most = Math.max(most, ++running);
      await sleep(1);
      running--;
      if (n === 7) throw Object.assign(new PermanentError("bad"), { code: 7 });
    };
    const parts = Array.from(
      { length: 200 },
      (_, n) => step.do("part", () => load(n)),
    );
    const ends = await Promise.allSettled(parts);
    const inner = await step.do("all", () => Promise.all([load(0), 1]));
    return { inner, all: await Promise.all(parts.slice(0, 2)), bad: ends[7] };
  }, { concurrency: 20 });
  const { inner, all, bad } = await flow.result(await flow.start());
  assertEquals(
    [inner, all, most],
    [[undefined, 1], [undefined, undefined], 20],
  );
  assert(bad?.status === "rejected" && bad.reason instanceof Error);
  assertEquals({ ...bad.reason }, { name: "PermanentError", code: 7 });
});

Deno.test("each replay has the same winners, values and errors, and runs no catch at a sleep", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const winner = await Promise.race([
      step.sleep("slow", 2).then(() => "slow"),
      step.sleep("fast", 1).then(() => "fast"),
    ]);
    const value = await step.do("value", () => ({
      at: new Date(5),
      list: [2, 1],
    }));
    const error = await step.do("bad", { attempts: 1 }, () => {
      throw Object.assign(new RangeError("no"), { code: "X" });
    }).catch((error) => error);
    const { name, code, message } = error;
    const isClass = error instanceof RangeError;
    lab.seen.push([
      winner,
      value.at,
      value.list.reverse(),
      name,
      code,
      message,
      isClass,
    ]);
    try {
      await step.sleep("rest", DAY);
    } catch {
      lab.seen.push("caught");
    }
  });
  const id = await flow.start();
  await lab.clock.advance(DAY + 1);
  await flow.result(id);
  const once = ["fast", new Date(5), [1, 2], "RangeError", "X", "no", false];
  assertEquals(lab.seen, [once, once, once]);
});

Deno.test("parallel loops with one name get their own results in a replay", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const all = await Promise.all([9, 1, 4].map(async (ms) => [
      await step.do("x", () => sleep(ms, ms)),
      await step.do("x", () => sleep(ms, -ms)),
    ]));
    await step.sleep("rest", DAY);
    return all;
  });
  const id = await flow.start();
  await lab.clock.advance(DAY);
  assertEquals(await flow.result(id), [[9, -9], [1, -1], [4, -4]]);
  assertEquals(flow.counters.replays, 1);
});

Deno.test("the id of a step is a UUID for all its attempts, and for no other step or run", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    for (let n = 0; n < 2; n++) {
      await step.do("ünï", ({ id, attempt }) => {
        lab.seen.push(id);
        if (attempt === 1) throw new Error("again");
      });
    }
  });
  for (let n = 0; n < 2; n++) {
    await flow.start(undefined, { id: "r" });
    await lab.clock.advance(MINUTE);
    await flow.remove("r");
  }
  assertEquals([lab.seen.length, new Set(lab.seen).size], [8, 4]);
  assertEquals(lab.seen[0], lab.seen[1]);
  assertNotEquals(lab.seen[1], lab.seen[2]);
  assertMatch(String(lab.seen[0]), /^\w{8}-\w{4}-8\w{3}-8\w{3}-\w{12}$/);
});

Deno.test("runTimeout aborts an attempt, and RetryLater does not count as one", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const options = { runTimeout: 5, attempts: 2 };
    const error = await step.do("hang", options, ({ signal }) => {
      signal.onabort = lab.effect("aborted");
      return new Promise<Error>(() => {});
    }).catch((error: Error) => error);
    const attempt = await step.do("later", { attempts: 1 }, ({ attempt }) => {
      if (Date.now() < START + 2 * HOUR) throw new RetryLater(HOUR);
      return attempt;
    });
    return [error.name, attempt];
  });
  const id = await flow.start();
  await lab.clock.advance(3 * HOUR);
  assertEquals(await flow.result(id), ["TimeoutError", 1]);
  assertEquals(lab.seen, ["aborted", "aborted"]);
});

Deno.test("a step that nobody awaits still runs to its end, and a loop that loses a race stops", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const poll = async (): Promise<never> => {
      for (;;) {
        await step.do("poll", lab.effect("poll"));
        await step.sleep("pause", HOUR);
      }
    };
    await Promise.race([poll(), step.sleep("deadline", 1.5 * HOUR)]);
    step.do("forgotten", ({ attempt }) => {
      if (attempt === 1) throw new Error("again");
      lab.seen.push("forgotten");
    });
  });
  const id = await flow.start();
  await lab.clock.advance(5 * HOUR);
  assertEquals(lab.seen, ["poll", "poll", "forgotten"]);
  assertEquals(
    (await flow.get(id))?.steps.slice(-2).map((one) => [one.name, one.state]),
    [["pause#2", "cancelled"], ["forgotten", "done"]],
  );
});

const MISTAKES: readonly [string, (step: Step) => unknown, RegExp][] = [
  [
    "a nested step",
    (step) => step.do("outer", () => step.do("inner", () => 1)).catch(() => 0),
    /the step "inner" was asked for inside another step/,
  ],
  [
    "a nested step after an await",
    (step) =>
      step.do("outer", async () => {
        await sleep(1);
        await step.sleep("inner", 1);
      }),
    /the step "inner" was asked for inside another step/,
  ],
  [
    "an await that is no step",
    () => new Promise(() => {}),
    /awaits something that is not a step.*move it into step.do/,
  ],
  [
    "such an await beside a wait",
    (step) => Promise.race([step.waitFor("never"), sleep(5)]),
    /awaits something that is not a step/,
  ],
  [
    "a result that is no data",
    (step) => step.do("fetch", () => new Response("")),
    /the step "fetch" of the run "r" has run, but its result cannot be stored.*return data or nothing/,
  ],
  [
    "a result that is too long",
    () => new Uint8Array(2 ** 21),
    /The result of the run takes \d+ bytes, and the limit is/,
  ],
  [
    "a sleep without a name",
    (step) => Reflect.apply(step.sleep, step, [1_000]),
    /first argument of step.sleep\(\), its name, must be a string/,
  ],
  [
    "a time as text",
    (step) => Reflect.apply(step.sleep, step, ["nap", "3 days"]),
    /"nap": its time must be a number of ms or a Date.*"3 days"/,
  ],
  [
    "an invalid date",
    (step) => step.sleep("nap", new Date("soon")),
    /"nap": its time must be .*, not an invalid Date/,
  ],
  [
    "a promise in place of a function",
    (step) => Reflect.apply(step.do, step, ["mail", Promise.resolve()]),
    /write step.do\(name, \(\) => …\)/,
  ],
  [
    "a wrong option of a step",
    (step) => step.do("mail", { attempts: 0 }, () => {}),
    /"mail": attempts must be a number from 1/,
  ],
  [
    "an endless history",
    async (step) => {
      for (;;) await step.do("again", () => {}).catch(() => {});
    },
    /more than 20 steps: let a step start a successor/,
  ],
  [
    "a history with too much data",
    async (step) => {
      for (;;) await step.do("again", () => new Uint8Array(4_000));
    },
    /more than 10000 bytes: store large results elsewhere/,
  ],
  [
    "a fan-out with too much data",
    (step) =>
      Promise.allSettled(
        Array.from(
          { length: 19 },
          () => step.do("part", () => new Uint8Array(4_000)),
        ),
      ).then(() => {}),
    /more than 10000 bytes: store large results elsewhere/,
  ],
];

Deno.test("a mistake in the function fails the run, and says what to do", async (test) => {
  await using lab = new Lab();
  const flow = await lab.deploy(
    (step, n: number) => MISTAKES[n]?.[1](step),
    {},
    { maxSteps: 20, maxBytes: 10_000 },
  );
  for (const [n, [name, , expected]] of MISTAKES.entries()) {
    await test.step(name, async () => {
      await flow.start(n, { id: "r" });
      const error = await assertRejects(() => flow.result("r"), WorkflowError);
      assertMatch(error.message, expected);
      assertEquals(await idsOf(flow, "failed"), ["r"]);
      await flow.remove("r");
    });
  }
  assertStringIncludes(
    lab.log.of("warn").join("\n"),
    'the run "r" has 10 steps, and fails at 20',
  );
});

Deno.test("under the test clock, a function that is not deterministic blocks its run", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    if (lab.seen.push("call") === 1) await step.do("early", () => {});
    await step.sleep("rest", DAY);
  });
  const id = await flow.start();
  await lab.clock.advance(DAY);
  const error = await assertRejects(() => flow.result(id), WorkflowError);
  assertEquals(error.reason, "blocked");
  assertStringIncludes(error.message, 'its history has step.do("early")');
});

Deno.test("by default, each backoff grows by up to a half", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy((step) =>
    step.do("call", { attempts: 2 }, ({ attempt }) => {
      assert(attempt > 1);
      return Date.now() - START;
    })
  );
  const ids = await Promise.all(Array.from({ length: 20 }, () => flow.start()));
  await lab.clock.advance(2_000);
  const waits = await Promise.all(ids.map((id) => flow.result(id)));
  assert(waits.every((wait) => wait >= 1_000 && wait <= 1_500), `${waits}`);
  assert(new Set(waits).size > 1);
});

Deno.test("wrong options are refused", async () => {
  const run = (): void => {};
  assertThrows(
    () => workflow(run, { concurrency: 0 }),
    RangeError,
    "concurrency",
  );
  assertThrows(() => workflow(run, { keep: 5 }), RangeError, "keep must be");
  assertThrows(() => workflow(run, { lease: 30 }), RangeError, "lease must be");
  assertThrows(
    () => workflow(run, { runTimeout: 0 }),
    RangeError,
    "runTimeout",
  );
  assertThrows(() => Reflect.apply(workflow, null, [{}, run]), TypeError);
  await using lab = new Lab();
  await assertRejects(
    () => lab.deploy(run, { ...{ concurency: 1 }, keep: DAY }),
    TypeError,
    "there is no option `concurency`",
  );
  const flow = await lab.deploy(
    (step) => step.do("a", { ...{ attempt: 5 }, backoff: 1 }, run),
  );
  await assertRejects(
    () => flow.start(undefined, { ...{ delay: 5 }, id: "r" }),
    TypeError,
    "there is no option `delay`",
  );
  await flow.start(undefined, { id: "r" });
  await assertRejects(() => flow.result("r"), Error, "no option `attempt`");
  await assertRejects(() => flow.start(undefined, { id: "" }), TypeError, "id");
  await assertRejects(() => flow.send("r", ""), TypeError, "name");
  await assertRejects(() => flow.send("r", "m", run), TypeError, "the data");
  const transaction = { query: () => Promise.resolve({ rows: [] }) };
  await assertRejects(
    () => flow.start(undefined, { transaction }),
    TypeError,
    "a transaction needs the storage postgres()",
  );
  await assertRejects(
    () => flow.send("r", "m", 1, { ...{ transaction }, id: "m" }),
    TypeError,
    "only start() takes a transaction",
  );
});

Deno.test("a refused step rejects, so that finally runs, and a loop that catches it ends", async () => {
  await using lab = new Lab();
  const slot = Promise.withResolvers<void>();
  const flow = await lab.deploy(
    async (step, waits: boolean) => {
      if (waits) await slot.promise;
      for (;;) await step.do("again", () => {}).catch(lab.effect("rejected"));
    },
    {},
    { maxSteps: 5 },
  );
  for (const waits of [true, false]) {
    const id = await flow.start(waits);
    await assertRejects(() => flow.result(id), WorkflowError);
    slot.resolve();
    await eventually(() => lab.seen.length >= 5);
    await lab.clock.advance(0);
    assertEquals(lab.seen.splice(0).length, 5);
  }
});

Deno.test("under the test clock, a random value outside a step fails the run", async () => {
  await using lab = new Lab();
  const sources: Record<string, () => unknown> = {
    "Math.random()": () => Math.random(),
    "crypto.randomUUID()": () => crypto.randomUUID(),
    "crypto.getRandomValues()": () => crypto.getRandomValues(new Uint8Array(1)),
  };
  const flow = await lab.deploy(async (step, source: string) => {
    await step.do("inside", () => Object.values(sources).map((one) => one()));
    sources[source]?.();
    await step.sleep("rest", HOUR);
  });
  for (const id of ["none", ...Object.keys(sources)]) {
    await flow.start(id, { id });
  }
  await lab.clock.advance(HOUR);
  await flow.result("none");
  for (const id of Object.keys(sources)) {
    const text = `calls ${id} outside a step`;
    await assertRejects(() => flow.result(id), WorkflowError, text);
  }
});
