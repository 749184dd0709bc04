/** Servers that come and go, in virtual time. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { Buffer } from "node:buffer";
import type { Node } from "@devts/node";
import { databaseStorage } from "@devts/node/internal";
import { KeyedObject, objects, TimeoutError } from "@devts/node/objects";
import { MemoryDatabase } from "../../../node/database/_memory.ts";
import { Log, pass, passFor } from "../../../node/tests/_support.ts";
import { virtualWorld } from "../../../node/tests/_world.ts";
import {
  RetryLater,
  type Step,
  type Workflow,
  WorkflowError,
  type WorkflowOptions,
} from "../mod.ts";
import { LIMITS, type Limits, rulesOf } from "../options.ts";
import { workflowWith } from "../workflow.ts";
import { DAY, HOUR } from "./_lab.ts";

/** Servers on one database, whose workflow has eight partitions. */
class Site extends AsyncDisposableStack {
  readonly #world = this.use(virtualWorld());
  readonly clock = this.#world.clock;
  /** Time by which the time of day is ahead, in ms. */
  skew = 0;
  options: WorkflowOptions = {};
  readonly log = new Log();
  readonly database = new MemoryDatabase(this.clock);
  readonly storage = databaseStorage(
    "test",
    (one) => this.database.connect(one),
  );

  readonly callOnly = databaseStorage(
    "test",
    (one) => this.database.connect(one),
    true,
  );

  async node(id: string): Promise<Node> {
    const wallClock = (): number => this.clock.now() + this.skew;
    const { node } = this.#world.add(id, { wallClock, logger: this.log });
    await passFor(this.clock, node.listen(`memory://${id}`));
    return node;
  }

  async serve(
    id: string,
    run: (step: Step, input: number) => Promise<void>,
    storage = this.storage,
    limits: Partial<Limits> = {},
  ): Promise<{ node: Node; flow: Workflow<number, void> }> {
    const node = await this.node(id);
    const rules = rulesOf(this.options, {
      ...LIMITS,
      partitions: 8,
      ...limits,
    });
    const flow = node.use(
      "flow",
      workflowWith<number, void>(run, { storage }, rules),
    );
    await passFor(this.clock, flow.ready);
    return { node, flow };
  }

  async start(flow: Workflow<number, void>, count: number): Promise<void> {
    const all = Array.from(
      { length: count },
      (_, n) => flow.start(n, { id: `${n}` }),
    );
    await passFor(this.clock, Promise.all(all));
  }

  /** Isolates a server from the others. */
  cut(id: string): void {
    this.#world.cut(id);
  }

  wait(time: number): Promise<void> {
    return new Promise((resolve) => void this.clock.after(time, resolve));
  }
}

Deno.test("runs that sleep or have ended are evicted, and a deploy loads none", async () => {
  await using site = new Site();
  const run = (step: Step, n: number): Promise<void> =>
    step.sleep("rest", n % 2 * DAY);
  const old = await site.serve("a", run);
  await site.start(old.flow, 100);
  await pass(site.clock, 10_000);
  assertEquals(
    [old.flow.counters.objects, old.flow.counters.doneRuns],
    [0, 50],
  );
  await passFor(site.clock, old.node.drain());
  const { flow } = await site.serve("b", run);
  await pass(site.clock, 10_000);
  assertEquals([flow.counters.ownedPartitions, flow.counters.loaded], [8, 0]);
});

Deno.test("a drain waits for the steps that run, and the next server goes on after them", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const codeOn = (server: string) => async (step: Step): Promise<void> => {
    for (const name of ["one", "two"]) {
      await step.do(
        name,
        () => site.wait(3_000).then(() => seen.push(`${name} on ${server}`)),
      );
    }
  };
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  await pass(site.clock, 100);
  assertEquals(
    await passFor(site.clock, old.node.drain({ timeout: 4_000 })),
    true,
  );
  const { flow } = await site.serve("b", codeOn("b"));
  await passFor(site.clock, flow.result("0"));
  assertEquals(seen, ["one on a", "two on b"]);
});

Deno.test("a new server gets its share of runs that never rest, and no step is repeated", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const run = async (step: Step, n: number): Promise<void> => {
    // Some steps take too long for their partitions to move, which must not stop the others.
    const [steps, time] = n < 4 ? [1, 100_000] : [40, 2_000 + 10 * n];
    for (let i = 0; i < steps; i++) {
      await step.do(
        "work",
        ({ id }) => site.wait(time).then(() => seen.push(id)),
      );
    }
  };
  const a = await site.serve("a", run);
  await site.start(a.flow, 40);
  const b = await site.serve("b", run);
  await passFor(site.clock, b.node.join("memory://a"));
  await pass(site.clock, 30_000);
  assert(b.flow.counters.executingRuns > 0);
  await pass(site.clock, 90_000);
  assertEquals(a.flow.counters.doneRuns + b.flow.counters.doneRuns, 40);
  assertEquals([seen.length, new Set(seen).size], [4 + 36 * 40, 4 + 36 * 40]);
});

/** Starts a server beside another one, which then drains. */
async function replace(
  site: Site,
  old: { node: Node },
  next: Promise<{ node: Node; flow: Workflow<number, void> }>,
  timeout: number,
): Promise<{ node: Node; flow: Workflow<number, void> }> {
  const server = await next;
  await passFor(site.clock, server.node.join(`memory://${old.node.id}`));
  old.node.drain({ timeout });
  await pass(site.clock, 1_000);
  return server;
}

Deno.test("a step outlives many owners, which count no lost server, and its siblings go on", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const codeOn = (server: string) => async (step: Step): Promise<void> => {
    const note = (name: string) => () => void seen.push(`${name} on ${server}`);
    await Promise.all([
      step.do("long", () => site.wait(300_000).then(note("long"))),
      step.waitFor("go").then(() => step.do("short", note("short"))),
    ]);
  };
  let last = await site.serve("s0", codeOn("s0"));
  await site.start(last.flow, 1);
  for (let n = 1; n <= 12; n++) {
    const next = site.serve(`s${n}`, codeOn(`s${n}`));
    last = await replace(site, last, next, HOUR);
  }
  await passFor(site.clock, last.flow.send("0", "go"));
  await pass(site.clock, 1_000);
  assertEquals(seen, ["short on s12"]);
  await pass(site.clock, 300_000);
  await passFor(site.clock, last.flow.result("0"));
  assertEquals(seen, ["short on s12", "long on s0"]);
});

Deno.test("the report of a remote step has the patches that follow it", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const run = async (step: Step): Promise<void> => {
    await step.do("long", () => site.wait(10_000));
    const name = step.patched("a") && step.patched("b") ? "new" : "old";
    await step.do(name, () => void seen.push(name));
  };
  const old = await site.serve("a", run);
  await site.start(old.flow, 1);
  const { flow } = await replace(site, old, site.serve("b", run), 20_000);
  await pass(site.clock, 15_000);
  assertEquals([seen, flow.counters.doneRuns], [["new"], 1]);
});

Deno.test("a remote step keeps its runTimeout, and the new owner retries it", async () => {
  await using site = new Site();
  const seen: unknown[] = [];
  const codeOn = (server: string) => (step: Step): Promise<void> =>
    step.do("call", { runTimeout: 8_000 }, async ({ attempt, signal }) => {
      signal.onabort = () => seen.push(signal.reason.name);
      seen.push(`${attempt} on ${server}`);
      if (attempt === 1) await site.wait(HOUR);
    });
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  const { flow } = await replace(site, old, site.serve("b", codeOn("b")), HOUR);
  await passFor(site.clock, flow.result("0"));
  assertEquals(seen, ["1 on a", "TimeoutError", "2 on b"]);
});

Deno.test("a remote step is aborted if its run is removed, and its result reaches no later run with that id", async () => {
  await using site = new Site();
  const seen: unknown[] = [];
  const codeOn = (server: string) => async (step: Step): Promise<void> => {
    const result = await step.do("call", async ({ signal }) => {
      signal.onabort = () => seen.push(`aborted on ${server}`);
      await site.wait(10_000);
      return server;
    });
    await step.do("note", () => seen.push(`result of ${result}`));
  };
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  const { flow } = await replace(site, old, site.serve("b", codeOn("b")), HOUR);
  await passFor(site.clock, flow.remove("0"));
  await site.start(flow, 1);
  await passFor(site.clock, flow.result("0"));
  assertEquals(seen, ["aborted on a", "result of b"]);
});

Deno.test("a remote step is aborted once no owner has answered for a lease, and then runs again", async () => {
  await using site = new Site();
  const seen: unknown[] = [];
  const codeOn = (server: string) => (step: Step): Promise<void> =>
    step.do("call", async ({ signal, isRepeated }) => {
      signal.onabort = () => seen.push(signal.reason.message);
      seen.push(server);
      if (!isRepeated) await site.wait(HOUR);
    });
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  const { flow } = await replace(site, old, site.serve("b", codeOn("b")), HOUR);
  site.database.cutOff.add("a").add("b");
  await pass(site.clock, 25_000);
  assertEquals(seen, ["a"]);
  await pass(site.clock, 25_000);
  site.database.cutOff.clear();
  await passFor(site.clock, flow.result("0"));
  assertEquals(seen, ["a", "the owner of the run does not answer", "b"]);
});

Deno.test("a short lease keeps the step of a server that reports, and repeats that of a silent one", async () => {
  await using site = new Site();
  site.options = { lease: 1_000 };
  const seen: string[] = [];
  const codeOn = (server: string) => (step: Step): Promise<void> =>
    step.do("call", async ({ signal, isRepeated }) => {
      signal.onabort = () => seen.push(`aborted on ${server}`);
      seen.push(server);
      if (!isRepeated) await site.wait(HOUR);
    });
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  await replace(site, old, site.serve("b", codeOn("b")), HOUR);
  await pass(site.clock, 60_000);
  assertEquals(seen, ["a"]);
  site.cut("a");
  await pass(site.clock, 5_000);
  assertEquals(seen, ["a", "aborted on a", "b"]);
});

Deno.test("remote steps that end together are reported, also if their results have long notes", async () => {
  await using site = new Site();
  let calls = 0;
  // The notes have the path of each buffer.
  const files = {
    ["x".repeat(2_000)]: Array.from({ length: 200 }, () => Buffer.from("a")),
  };
  const load = (): Promise<
    unknown
  > => (calls++, site.wait(5_000).then(() => files));
  const run = async (step: Step): Promise<void> => {
    await Promise.all(Array.from({ length: 6 }, () => step.do("load", load)));
  };
  const old = await site.serve("a", run);
  await site.start(old.flow, 1);
  const { flow } = await replace(site, old, site.serve("b", run), HOUR);
  await pass(site.clock, 60_000);
  assertEquals([calls, flow.counters.doneRuns], [6, 1]);
});

Deno.test("remote steps that outlast their drains repeat at once, and fail their run after ten", async () => {
  await using site = new Site();
  let calls = 0;
  const run = (step: Step): Promise<void> =>
    step.do("hang", { runTimeout: DAY }, () => (calls++, site.wait(DAY)));
  let last = await site.serve("s0", run);
  await site.start(last.flow, 1);
  for (let n = 1; n <= 10; n++) {
    while (calls < n) await pass(site.clock, 1_000);
    last = await replace(site, last, site.serve(`s${n}`, run), 3_000);
    assertEquals(calls, n);
    await pass(site.clock, 3_000);
    if (n < 3) assertEquals(calls, n + 1);
  }
  const failed = await passFor(site.clock, last.flow.get("0"));
  assertStringIncludes(failed?.error?.message ?? "", "has lost 10 servers");
  const repeats = site.log.of("warn").filter((line) =>
    line.endsWith("may run again, as its server shut down before it ended")
  );
  assertEquals(repeats.length, 10);
});

Deno.test("a deploy that inserts a step with a used name blocks a run that the drain has stopped", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const codeWith = (...mails: string[]) => async (step: Step) => {
    for (const mail of mails) {
      await step.do("mail", () => site.wait(3_000).then(() => seen.push(mail)));
    }
    await step.do("charge", () => seen.push("charge"));
  };
  const old = await site.serve("a", codeWith("welcome"));
  await site.start(old.flow, 1);
  await pass(site.clock, 100);
  await passFor(site.clock, old.node.drain({ timeout: 4_000 }));
  const changed = await site.serve("b", codeWith("verify", "welcome"));
  await pass(site.clock, 600_000);
  const run = await passFor(site.clock, changed.flow.get("0"));
  assertEquals([run?.state, seen], ["blocked", ["welcome"]]);
  await passFor(site.clock, changed.node.drain());
  await site.serve("c", codeWith("welcome"));
  await pass(site.clock, 10_000);
  assertEquals(seen, ["welcome", "charge"]);
});

for (const added of ["mail", "check"]) {
  Deno.test(`a run whose last step is remote ends with the old code, if a deploy inserts "${added}" before it`, async () => {
    await using site = new Site();
    const seen: string[] = [];
    const welcome = (step: Step): Promise<unknown> =>
      step.do("mail", () => site.wait(5_000).then(() => seen.push("welcome")));
    const old = await site.serve("a", async (step) => void await welcome(step));
    await site.start(old.flow, 1);
    const changed = site.serve("b", async (step) => {
      await step.do(added, () => seen.push("added"));
      await welcome(step);
    });
    const { flow } = await replace(site, old, changed, HOUR);
    await pass(site.clock, 60_000);
    const run = await passFor(site.clock, flow.get("0"));
    assertEquals([run?.state, seen], ["done", ["welcome"]]);
  });
}

Deno.test("a function that returns beside its remote step does not end the steps that it has not awaited", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const run = async (step: Step): Promise<void> => {
    await step.do("first", () => site.wait(5_000));
    step.do("second", () => seen.push("second"));
  };
  const old = await site.serve("a", run);
  await site.start(old.flow, 1);
  const { flow } = await replace(site, old, site.serve("b", run), HOUR);
  await passFor(site.clock, flow.result("0"));
  assertEquals(seen, ["second"]);
});

for (const isRemote of [false, true]) {
  const where = isRemote ? "remote" : "local";
  Deno.test(`a branch begins its step after a ${where} one, also if the function has just returned`, async () => {
    await using site = new Site();
    const seen: string[] = [];
    const run = async (step: Step): Promise<void> => {
      const first = step.do("first", () => site.wait(5_000));
      const branch = async (): Promise<void> => {
        // Each helper takes a microtask, so the function returns first.
        for (let helpers = 0; helpers < 5; helpers++) await first;
        await step.do("second", () => seen.push("second"));
      };
      await Promise.race([first, branch()]);
    };
    const old = await site.serve("a", run);
    await site.start(old.flow, 1);
    const { flow } = isRemote
      ? await replace(site, old, site.serve("b", run), HOUR)
      : old;
    await passFor(site.clock, flow.result("0"));
    assertEquals(seen, ["second"]);
  });
}

Deno.test("a remote step is not repeated if the new owner drains too, and no server stays", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const codeOn = (server: string) => async (step: Step): Promise<void> => {
    await step.do("one", () => site.wait(9_000).then(() => seen.push("one")));
    await step.do("two", () => seen.push(`two on ${server}`));
  };
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  const next = await replace(site, old, site.serve("b", codeOn("b")), HOUR);
  const drained = next.node.drain({ timeout: 15_000 });
  assertEquals(await passFor(site.clock, drained), true);
  const { flow } = await site.serve("c", codeOn("c"));
  await passFor(site.clock, flow.result("0"));
  assertEquals(seen, ["one", "two on c"]);
});

Deno.test("an await that is no step fails its run also after the eviction, unless the run has gone on", async () => {
  await using site = new Site();
  const { flow } = await site.serve("a", async (step) => {
    await Promise.race([step.waitFor("approved"), site.wait(60_000)]);
    await step.sleep("rest", DAY);
  });
  await site.start(flow, 2);
  await pass(site.clock, 30_000);
  assertEquals(flow.counters.objects, 0);
  await passFor(site.clock, flow.send("1", "approved"));
  await pass(site.clock, 70_000);
  const runs = await passFor(
    site.clock,
    Promise.all([flow.get("0"), flow.get("1")]),
  );
  assertEquals(runs.map((run) => run?.state), ["failed", "running"]);
  await passFor(
    site.clock,
    assertRejects(() => flow.result("0"), WorkflowError, "is not a step"),
  );
});

Deno.test("result rejects while no server executes runs, but outlasts an outage once it waits", async () => {
  await using site = new Site();
  const run = (step: Step): Promise<void> => step.sleep("rest", 60_000);
  const worker = await site.serve("a", run);
  const web = await site.serve("web", run, site.callOnly);
  await passFor(site.clock, web.node.join("memory://a"));
  await site.start(web.flow, 1);
  const early = web.flow.result("0");
  await pass(site.clock, 1_000);
  await passFor(site.clock, worker.node.drain());
  await passFor(
    site.clock,
    assertRejects(() => web.flow.result("0"), TimeoutError, 'the run "0"'),
  );
  const next = await site.serve("b", run);
  await passFor(site.clock, next.node.join("memory://web"));
  await passFor(site.clock, early);
});

Deno.test("the log warns of a wait whose time has ended during an outage", async () => {
  await using site = new Site();
  const run = async (step: Step): Promise<void> => {
    await step.waitFor("seen", { timeout: 1_000 });
    await step.waitFor("paid", { timeout: 60_000 });
  };
  const old = await site.serve("a", run);
  await site.start(old.flow, 1);
  await pass(site.clock, 5_000);
  await passFor(site.clock, old.node.close());
  site.skew = HOUR;
  const next = await site.serve("b", run);
  await passFor(site.clock, next.flow.result("0"));
  assertEquals(site.log.of("warn").join().match(/\w+(?=" times out)/g), [
    "paid",
  ]);
});

Deno.test("a run that executes is due again after the clock was set back", async () => {
  await using site = new Site();
  site.skew = HOUR;
  const seen: string[] = [];
  const codeOn = (server: string) => (step: Step) =>
    step.do("work", () => (seen.push(server), site.wait(100_000)));
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  await pass(site.clock, 1_000);
  site.skew = 0;
  await pass(site.clock, 15_000);
  await passFor(site.clock, old.node.close());
  await site.serve("b", codeOn("b"));
  await pass(site.clock, 10_000);
  assertEquals(seen, ["a", "b"]);
});

for (const how of ["close", "drain"] as const) {
  Deno.test(`after the ${how} of a server whose clock was ahead, its runs go on at once, and sleepers stay unloaded`, async () => {
    await using site = new Site();
    async function run(step: Step, n: number): Promise<void> {
      if (n > 0) await step.sleep("rest", HOUR);
      for (const name of ["one", "two"]) {
        await step.do(name, () => site.wait(3_000));
      }
    }
    site.skew = 2 * HOUR;
    const old = await site.serve("a", run);
    await site.start(old.flow, 5);
    await pass(site.clock, 100);
    await passFor<unknown>(site.clock, old.node[how]());
    site.skew = 0;
    const { flow } = await site.serve("b", run);
    await pass(site.clock, 15_000);
    assertEquals([flow.counters.doneRuns, flow.counters.loaded], [1, 1]);
  });
}

Deno.test("a wait takes a message that was stored while the clock was ahead", async () => {
  await using site = new Site();
  const seen: unknown[] = [];
  const { flow } = await site.serve("a", async (step) => {
    seen.push(await step.waitFor("m", { timeout: 5_000 }));
  });
  site.skew = 20_000;
  await passFor(site.clock, flow.send("0", "m", 1, { early: true }));
  site.skew = 0;
  await site.start(flow, 1);
  await passFor(site.clock, flow.result("0"));
  assertEquals(seen, [{ data: 1 }]);
});

Deno.test("cancel repeats and aborts a step that a crash has interrupted, so that its effect is compensated", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const run = async (step: Step): Promise<void> => {
    await step.do("charge", async ({ signal }) => {
      seen.push("charge");
      await site.wait(3_000);
      signal.throwIfAborted();
      await site.wait(3_000);
      seen.push(signal.reason.message);
    }).finally(() => step.shielded.do("refund", () => seen.push("refund")));
  };
  const old = await site.serve("a", run);
  await site.start(old.flow, 1);
  await pass(site.clock, 100);
  await passFor(site.clock, old.flow.cancel("0"));
  await passFor(site.clock, old.node.close());
  await pass(site.clock, 10_000);
  seen.length = 0;
  const { flow } = await site.serve("b", run);
  await passFor(site.clock, assertRejects(() => flow.result("0")));
  assertEquals(seen, ["charge", "the run was cancelled", "refund"]);
});

Deno.test("cancel ends a run that has lost three servers, without repeating its step", async () => {
  await using site = new Site();
  let calls = 0;
  const run = (step: Step): Promise<void> =>
    step.do("crash", () => (calls++, new Promise<void>(() => {})));
  for (let n = 0; n < 3; n++) {
    const { node, flow } = await site.serve(`s${n}`, run);
    if (n === 0) await site.start(flow, 1);
    while (calls === n) await pass(site.clock, 1_000);
    if (n === 2) await passFor(site.clock, flow.cancel("0"));
    await passFor(site.clock, node.close());
  }
  const { flow } = await site.serve("last", run);
  await passFor(site.clock, assertRejects(() => flow.result("0")));
  assertEquals([calls, flow.counters.cancelledRuns], [3, 1]);
});

Deno.test("a run whose function has failed still repeats a step that a crash has interrupted", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const codeOn = (server: string) => async (step: Step): Promise<void> => {
    await Promise.all([
      step.do("transfer", () => site.wait(3_000).then(() => seen.push(server))),
      step.do("check", { attempts: 1 }, () => Promise.reject(new Error("no"))),
    ]);
  };
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  await pass(site.clock, 1_000);
  await passFor(site.clock, old.node.close());
  const { flow } = await site.serve("b", codeOn("b"));
  await passFor(site.clock, assertRejects(() => flow.result("0"), Error, "no"));
  const run = await passFor(site.clock, flow.get("0"));
  assertEquals(run?.steps.map(({ state }) => state), ["done", "failed"]);
  assertEquals(seen.at(-1), "b");
});

Deno.test("a run fails after ten servers were lost in one step, whatever its other branches do", async () => {
  await using site = new Site();
  const run = async (step: Step): Promise<void> => {
    const poll = (): never => {
      throw new RetryLater(1_000);
    };
    const loop = async (): Promise<never> => {
      for (;;) {
        await step.do("check", () => {});
        await step.sleep("pause", 1_000);
      }
    };
    await Promise.all([
      loop(),
      step.do("poll", poll),
      step.do("crash", { runTimeout: DAY }, () => new Promise(() => {})),
    ]);
  };
  for (let n = 0; n < 10; n++) {
    const { node, flow } = await site.serve(`s${n}`, run);
    if (n === 0) await site.start(flow, 1);
    while (flow.counters.executingRuns === 0) await pass(site.clock, 1_000);
    await pass(site.clock, 3_000);
    await passFor(site.clock, node.close());
  }
  const { flow } = await site.serve("last", run);
  await pass(site.clock, 10_000);
  const last = await passFor(site.clock, flow.get("0"));
  assertStringIncludes(last?.error?.message ?? "", "has lost 10 servers");
});

Deno.test("a server warns if runs wait, as those that execute are at the limit and do not end", async () => {
  await using site = new Site();
  const run = (step: Step, n: number): Promise<void> =>
    step.do("work", () => site.wait(n < 2 ? 9_000 : 60_000));
  const { flow } = await site.serve("a", run, site.storage, {
    maxExecuting: 2,
  });
  const warnings = (): string[] =>
    site.log.of("warn").filter((line) => line.includes("2 runs execute"));
  await site.start(flow, 2);
  await pass(site.clock, 20_000);
  assertEquals(warnings(), []);
  await site.start(flow, 5);
  await pass(site.clock, 20_000);
  assertEquals(warnings().length, 1);
});

Deno.test("a run that a later version has written is refused, and stays as it is", async () => {
  await using site = new Site();
  class Later extends KeyedObject {
    write(): void {
      this.store.set("head", { version: 2, state: "running" });
    }
  }
  const node = await site.node("a");
  const { storage } = site;
  const later = node.use(
    "flow",
    (scope) => scope.use("workflow", objects(Later, { storage })),
  );
  await passFor(site.clock, later.get("run/r").write());
  await passFor(site.clock, node.drain());
  const { flow } = await site.serve("b", () => Promise.resolve());
  for (
    const call of [
      () => flow.get("r"),
      () => flow.start(0, { id: "r" }),
      () => flow.remove("r"),
      () => flow.result("r"),
    ]
  ) {
    const { message } = await passFor(site.clock, assertRejects(call, Error));
    assertStringIncludes(
      message,
      'the run "r" has format 2, and this server knows format 1: upgrade',
    );
  }
});

Deno.test("a call takes effect once through a late retry, if its key has the id of its step after that of another", async () => {
  class Account extends KeyedObject {
    debit(cents: number): number {
      const sum = (this.store.get<number>("sum") ?? 0) + cents;
      this.store.set("sum", sum);
      return sum;
    }
  }
  await using site = new Site();
  const sums: number[] = [];
  const { node, flow } = await site.serve("a", async (step): Promise<void> => {
    const other = await step.do("order", ({ id }) => id);
    await step.do("pay", { attempts: 1 }, async ({ id }) => {
      const ada = accounts.get("ada", { idempotencyKey: `${other}/${id}` });
      sums.push(await ada.debit(100));
      throw new Error("the bank is down");
    });
  });
  const accounts = node.use(
    "accounts",
    objects(Account, { storage: site.storage }),
  );
  await site.start(flow, 1);
  await pass(site.clock, HOUR / 2);
  await passFor(site.clock, accounts.get("ada").debit(1));
  await passFor(site.clock, flow.retry("0"));
  await pass(site.clock, 1_000);
  assertEquals(sums, [100, 100]);
});
