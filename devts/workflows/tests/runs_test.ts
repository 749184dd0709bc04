/** The methods of a workflow, and deploys that change its code. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, ObjectError, objects } from "@devts/devts/objects";
import { partitionOf } from "@devts/node/objects/internal";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../node/tests/_support.ts";
import { PermanentError, type Step, WorkflowError } from "../mod.ts";
import { DAY, HOUR, idsOf, Lab, MINUTE, START } from "./_lab.ts";

const EARLY = { early: true };

async function reasonOf(result: Promise<unknown>): Promise<string> {
  return (await assertRejects(() => result, WorkflowError)).reason;
}

Deno.test("messages may come before the start, twice, and too late", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => [
    await step.waitFor("m"),
    await step.waitFor("m"),
    await step.waitFor("m"),
    await step.waitFor("m", { timeout: HOUR }),
  ]);
  await flow.send("r", "m", 1, { ...EARLY, id: "a" });
  await flow.send("r", "m/other", 9, EARLY);
  await flow.send("r", "m", 2, EARLY);
  assertEquals(await flow.get("r"), null);
  await flow.start(undefined, { id: "r" });
  await lab.clock.advance(30 * DAY);
  assertEquals((await flow.get("r"))?.due, null);
  assertEquals(await flow.send("r", "m", 1, { id: "a" }), true);
  await flow.send("r", "m", 3);
  await lab.clock.advance(HOUR);
  assertEquals(await flow.result("r"), [
    { data: 1 },
    { data: 2 },
    { data: 3 },
    null,
  ]);
  assertEquals(await flow.send("r", "m"), false);
});

Deno.test("unread messages are bounded, and those of a run that never starts expire", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(
    (step) => step.waitFor("m", { timeout: 0 }),
    {},
    { maxMessages: 2 },
  );
  await flow.send("r", "m", 1, EARLY);
  await flow.send("r", "m", 2, EARLY);
  assertEquals(await reasonOf(flow.send("r", "m", 3, EARLY)), "full");
  await lab.clock.advance(DAY);
  const { refusedMessages, expiredMessages } = flow.counters;
  assertEquals([refusedMessages, expiredMessages], [1, 2]);
  assertMatch(
    lab.log.of("warn").join(),
    /messages to the run "r" were deleted/,
  );
  await flow.start(undefined, { id: "r" });
  assertEquals(await flow.result("r"), null);
});

Deno.test("an id is taken while its run is kept, and list follows each state", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step, how: string) => {
    await step.do("work", lab.effect(how));
    if (how === "fail") throw new RangeError("no");
    if (how !== "return") await step.waitFor("never");
  });
  for (const id of ["return", "fail", "cancel", "wait"]) {
    await flow.start(id, { id });
    await flow.start(id, { id });
    await lab.clock.advance(0);
  }
  await flow.cancel("cancel");
  await lab.clock.advance(DAY - 1);
  const all = async (): Promise<string[]> => [
    ...await idsOf(flow, "done"),
    ...await idsOf(flow, "failed"),
    ...await idsOf(flow, "cancelled"),
    ...await idsOf(flow, "running"),
    ...await idsOf(flow, "overdue"),
  ];
  assertEquals(await all(), ["return", "fail", "cancel", "wait"]);
  assertEquals(lab.seen, await all());
  const { cause } = await assertRejects(
    () => flow.result("fail"),
    WorkflowError,
  );
  assertEquals(cause instanceof Error && cause.name, "RangeError");
  await lab.clock.advance(1);
  assertEquals(await all(), ["fail", "wait"]);
  assertEquals(await reasonOf(flow.result("return")), "missing");
  await lab.clock.advance(6 * DAY);
  assertEquals(await all(), ["wait"]);
});

Deno.test("list and get read further pages", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step, count: number) => {
    for (let n = 0; n < count; n++) {
      await step.do("part", () => new Uint8Array(400_000).fill(n));
    }
  });
  const run = await flow.start(6).then(async (id) => {
    await flow.result(id);
    return await flow.get(id);
  });
  assertEquals(
    run?.steps.map(({ result }) => result instanceof Uint8Array && result[9]),
    [0, 1, 2, 3, 4, 5],
  );
  // All these ids have the same partition.
  const ids = Array.from({ length: 50_000 }, (_, n) => `${n}`)
    .filter((id) => partitionOf(`run/${id}`, 256) === 0).slice(0, 150);
  await Promise.all(ids.map((id) => flow.start(0, { id })));
  await lab.clock.advance(0);
  assertEquals(await idsOf(flow, "done"), [...ids, run?.id].sort());
});

Deno.test("cancel aborts a step and waits for the others, and then compensation runs", async () => {
  await using lab = new Lab();
  const charged = Promise.withResolvers<string>();
  const flow = await lab.deploy(async (step) => {
    const charge = step.do("charge", () => charged.promise);
    const ship = step.do("ship", ({ signal }) => {
      lab.seen.push("ship");
      return sleep(60_000, 0, { signal });
    });
    try {
      await Promise.all([charge, ship, step.sleep("rest", DAY)]);
    } catch (error) {
      await step.shielded.do("refund", lab.effect(`refund ${await charge}`));
      await step.shielded.sleep("cool down", HOUR);
      throw error;
    }
  });
  const id = await flow.start();
  await eventually(() => lab.seen.includes("ship"));
  assertEquals([await flow.cancel(id), await flow.cancel(id)], [true, false]);
  charged.resolve("the card");
  await lab.clock.advance(HOUR);
  assertEquals(await reasonOf(flow.result(id)), "cancelled");
  assertEquals(lab.seen, ["ship", "refund the card"]);
  assertEquals(
    (await flow.get(id))?.steps.map(({ state }) => state),
    ["done", "cancelled", "cancelled", "done", "done"],
  );
  assertEquals(await flow.cancel("unknown"), false);
});

Deno.test("a step that returns after cancel has succeeded, unless it has read its signal", async () => {
  await using lab = new Lab();
  const gate = Promise.withResolvers<void>();
  const flow = await lab.deploy(async (step) => {
    await Promise.allSettled([
      step.do("deaf", () => gate.promise),
      step.do("stream", async ({ signal }) => {
        lab.seen.push("stream");
        await new Promise((resolve) => signal.onabort = resolve);
        return "a part";
      }),
    ]);
  });
  const id = await flow.start();
  await eventually(() => lab.seen.length > 0);
  await flow.cancel(id);
  gate.resolve();
  assertEquals(await reasonOf(flow.result(id)), "cancelled");
  assertEquals(
    (await flow.get(id))?.steps.map(({ state }) => state),
    ["done", "cancelled"],
  );
});

Deno.test("a cancel makes an earlier failure pointless", async () => {
  await using lab = new Lab();
  const slow = Promise.withResolvers<void>();
  const flow = await lab.deploy((step) =>
    Promise.all([
      step.do("slow", () => slow.promise),
      step.do("check", () => {
        if (lab.seen.push("check") === 1) throw new PermanentError("no");
      }),
    ])
  );
  const id = await flow.start();
  await eventually(async () =>
    (await flow.get(id))?.steps[1]?.state === "failed"
  );
  await flow.cancel(id);
  slow.resolve();
  assertEquals(await reasonOf(flow.result(id)), "cancelled");
  assertEquals([await flow.retry(id), lab.seen], [false, ["check"]]);
});

Deno.test("a wait takes no message once the function has returned", async () => {
  await using lab = new Lab();
  const slow = Promise.withResolvers<void>();
  const flow = await lab.deploy(async (step) => {
    step.do("slow", () => slow.promise);
    await Promise.race([step.waitFor("m"), step.do("fast", () => {})]);
    lab.seen.push("returned");
  });
  const id = await flow.start();
  await eventually(() => lab.seen.includes("returned"));
  await flow.send(id, "m", 1);
  slow.resolve();
  await flow.result(id);
  assertEquals((await flow.get(id))?.unread, [{ name: "m", data: 1 }]);
});

Deno.test("a long history leaves room for messages, and these have a limit of their own", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(
    async (step) => {
      await step.do("load", () => new Uint8Array(8_000));
      await step.waitFor("approved");
      await step.do("ship", lab.effect("ship"));
      await step.waitFor("never");
    },
    {},
    { maxBytes: 10_000 },
  );
  const id = await flow.start();
  await lab.clock.advance(0);
  await flow.send(id, "other", new Uint8Array(4_000));
  await flow.send(id, "approved");
  await lab.clock.advance(0);
  assertEquals(lab.seen, ["ship"]);
  await flow.send(id, "other", new Uint8Array(4_000));
  assertEquals(await reasonOf(flow.send(id, "other")), "full");
});

Deno.test("messages that a run has not read are counted, and get returns them for its successor", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy((step) => step.waitFor("a/b"));
  // They take several pages.
  const large = "x".repeat(600_000);
  for (const data of [1, large, large, 4]) {
    await flow.send("r", "a/b", data, EARLY);
  }
  await flow.send("r", "z", undefined, EARLY);
  await flow.result(await flow.start(undefined, { id: "r" }));
  const run = await flow.get("r");
  assertEquals(run?.unread, [
    ...[large, large, 4].map((data) => ({ name: "a/b", data })),
    { name: "z", data: undefined },
  ]);
  assertEquals([run?.result, run?.steps.length], [{ data: 1 }, 1]);
  assertEquals(flow.counters.unreadMessages, 4);
});

Deno.test("a step whose result cannot be stored is not compensated, and only a retry repeats it", async () => {
  await using lab = new Lab();
  const ids = new Set<string>();
  const deploy = (result: unknown) =>
    lab.deploy((step) =>
      step.do("provision", ({ id, isRepeated }) => {
        ids.add(id);
        lab.seen.push(isRepeated);
        return result;
      }).then(String, () => step.do("refund", lab.effect("refund")))
    );
  const flow = await deploy(new Response(""));
  const id = await flow.start();
  await assertRejects(() => flow.result(id), WorkflowError, "has run, but");
  await flow.retry(id);
  await assertRejects(() => flow.result(id), WorkflowError, "has run, but");
  const fixed = await deploy(201);
  await fixed.retry(id);
  assertEquals(await fixed.result(id), "201");
  assertEquals([lab.seen, ids.size], [[false, true, true], 1]);
});

Deno.test("the loser of Promise.any can fail after the return, and the run is done", async () => {
  await using lab = new Lab();
  const hasWon = Promise.withResolvers<void>();
  const flow = await lab.deploy((step) =>
    Promise.any([
      step.do("fast", () => "returned"),
      step.do("slow", async () => {
        await hasWon.promise;
        throw new PermanentError("down");
      }),
    ]).finally(hasWon.resolve)
  );
  const id = await flow.start();
  assertEquals(await flow.result(id), "returned");
  const { steps = [] } = await flow.get(id) ?? {};
  assertEquals(steps.map(({ state }) => state), ["done", "failed"]);
});

Deno.test("retry repeats no failure that a later step may rest on, and names it", async () => {
  await using lab = new Lab();
  let isDown = true;
  const call = (name: string) => (): void => {
    lab.seen.push(name);
    if (isDown) throw new PermanentError("down");
  };
  const flow = await lab.deploy(async (step) => {
    let action = "keep";
    step.do("provision", call("provision")).catch(() => action = "refund");
    await step.sleep("rest", HOUR);
    await step.do("settle", () => void lab.seen.push(action));
    await step.do("mail", call("mail"));
  });
  const id = await flow.start();
  await lab.clock.advance(2 * HOUR);
  assertEquals(await reasonOf(flow.result(id)), "failed");
  isDown = false;
  await flow.retry(id);
  await flow.result(id);
  assertEquals(lab.seen, ["provision", "refund", "mail", "mail"]);
  assertMatch(
    lab.log.of("warn").join("\n"),
    /does not repeat the failed step "provision",/,
  );
});

Deno.test("a run whose compensation fails is failed, and retry repeats only that", async () => {
  await using lab = new Lab();
  let isDown = true;
  const call = (name: string) => (): void => {
    lab.seen.push(name);
    if (isDown) throw new PermanentError("down");
  };
  const flow = await lab.deploy(async (step, isCancelled: boolean) => {
    const first = isCancelled
      ? step.sleep("rest", DAY)
      : step.do("provision", call("provision"));
    await first.catch(() => step.shielded.do("refund", call("refund")));
  });
  for (const isCancelled of [false, true]) {
    isDown = true;
    const id = await flow.start(isCancelled);
    if (isCancelled) await flow.cancel(id);
    assertEquals(await reasonOf(flow.result(id)), "failed");
    isDown = false;
    assertEquals(await flow.retry(id), true);
    await lab.clock.advance(0);
    assertEquals(
      (await flow.get(id))?.state,
      isCancelled ? "cancelled" : "done",
    );
    assertEquals(await flow.retry(id), false);
  }
  assertEquals(lab.seen, ["provision", "refund", "refund", "refund", "refund"]);
});

Deno.test("retry reopens the failed one of parallel branches", async () => {
  await using lab = new Lab();
  const slow = Promise.withResolvers<void>();
  const flow = await lab.deploy((step) =>
    Promise.all([
      step.do("a", () => {
        if (lab.seen.push("a") === 1) throw new PermanentError("down");
      }),
      step.do("b", () => slow.promise.then(lab.effect("b")))
        .then(() => step.do("c", lab.effect("c"))),
    ])
  );
  const id = await flow.start();
  await eventually(async () =>
    (await flow.get(id))?.steps[0]?.state === "failed"
  );
  slow.resolve();
  assertEquals(await reasonOf(flow.result(id)), "failed");
  await flow.retry(id);
  await flow.result(id);
  assertEquals(lab.seen, ["a", "b", "c", "a"]);
});

Deno.test("remove ends a run without its code, and frees its id", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step, isFirst: boolean) => {
    await step.do("work", ({ signal }) => {
      lab.seen.push("work");
      return isFirst ? sleep(60_000, 0, { signal }) : 1;
    }).finally(() => step.do("cleanup", lab.effect("cleanup")));
  });
  await flow.start(true, { id: "r" });
  const result = reasonOf(flow.result("r"));
  await eventually(() => lab.seen.includes("work"));
  assertEquals(await flow.remove("r"), true);
  assertEquals([await result, await flow.remove("r")], ["missing", false]);
  await flow.start(false, { id: "r" });
  await flow.result("r");
  assertEquals(lab.seen, ["work", "work", "cleanup"]);
});

Deno.test("result ends with its signal, and with the node", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy((step) => step.waitFor("never"));
  const id = await flow.start();
  const stop = new AbortController();
  const stopped = assertRejects(() => flow.result(id, stop), Error, "enough");
  const closed = assertRejects(() => flow.result(id), ObjectError, "closed");
  stop.abort(new Error("enough"));
  await stopped;
  await lab.node?.close();
  await closed;
});

const CHANGES: Record<string, [(step: Step) => Promise<unknown>, string]> = {
  renamed: [(step) => step.do("bill", () => {}), 'asks for step.do("bill")'],
  "given another kind": [
    (step) => step.sleep("charge", 1),
    'asks for step.sleep("charge")',
  ],
  removed: [() => Promise.resolve(), 'asks for step.sleep("rest")'],
  "preceded by an error": [() => Promise.reject(new Error("x")), 'throws "x"'],
};

for (const [name, [changed, expected]] of Object.entries(CHANGES)) {
  Deno.test(`a step that is ${name} blocks the run, and a rollback frees it`, async () => {
    await using lab = new Lab();
    const codeWith = (first: typeof changed) => async (step: Step) => {
      await first(step);
      await step.sleep("rest", DAY);
    };
    const old = codeWith((step) => step.do("charge", lab.effect("charge")));
    await (await lab.deploy(old)).start(undefined, { id: "r" });
    await lab.clock.advance(0);
    let flow = await lab.deploy(codeWith(changed));
    await lab.clock.advance(DAY + 5 * MINUTE);
    const [run] = await Array.fromAsync(flow.list("blocked"));
    const message = run?.error?.message ?? "";
    assertStringIncludes(message, 'its history has step.do("charge")');
    assertStringIncludes(message, `but the code ${expected}. If a deploy`);
    assertEquals(flow.counters.blockedRuns, 1);
    assertEquals(lab.log.of("warn").length, 1);
    flow = await lab.deploy(old);
    await lab.clock.advance(MINUTE);
    await flow.result("r");
    assertEquals(lab.seen, ["charge"]);
  });
}

Deno.test("a step that was interrupted and then renamed blocks the run, and retry tries a fix at once", async () => {
  await using lab = new Lab();
  const first = await lab.deploy((step) =>
    step.do("charge", ({ id }) => {
      lab.seen.push(id);
      return new Promise(() => {});
    })
  );
  await first.start(undefined, { id: "r" });
  await eventually(() => lab.seen.length > 0);
  await lab.node?.close();
  const codeWith = (name: string) => (step: Step) =>
    step.do(name, ({ id }) => void lab.seen.push(id));
  const renamed = await lab.deploy(codeWith("bill"));
  assertEquals(await reasonOf(renamed.result("r")), "blocked");
  const fixed = await lab.deploy(codeWith("charge"));
  await fixed.retry("r");
  await fixed.result("r");
  assertEquals(lab.seen, [lab.seen[0], lab.seen[0]]);
  assertEquals(Date.now(), START);
});

Deno.test("a blocked run tries again less and less often, and at once on a new server", async () => {
  await using lab = new Lab();
  const codeWith = (name: string) => (step: Step) => step.sleep(name, HOUR);
  await (await lab.deploy(codeWith("old"))).start(undefined, { id: "r" });
  await lab.clock.advance(0);
  const renamed = await lab.deploy(codeWith("new"));
  await lab.clock.advance(DAY);
  const { replays } = renamed.counters;
  assert(replays > 20 && replays < 70, `${replays} replays`);
  const flow = await lab.deploy(codeWith("old"));
  await lab.clock.advance(0);
  await flow.result("r");
});

Deno.test("a version in the input adds a step for new runs only", async () => {
  await using lab = new Lab();
  const codeOf = (isNew: boolean) => async (step: Step, version: number) => {
    if (isNew && version >= 2) await step.do("added", lab.effect("added"));
    await step.sleep("rest", DAY);
  };
  await (await lab.deploy(codeOf(false))).start(1);
  await lab.clock.advance(0);
  const flow = await lab.deploy(codeOf(true));
  await flow.start(2);
  await lab.clock.advance(DAY);
  assertEquals([flow.counters.doneRuns, lab.seen], [2, ["added"]]);
});

Deno.test("runs above the limit of a server wait for their turn", async () => {
  await using lab = new Lab();
  const gate = Promise.withResolvers<void>();
  const flow = await lab.deploy(
    (step) => step.do("work", () => (lab.seen.push("work"), gate.promise)),
    {},
    { maxExecuting: 2 },
  );
  const ids = await Promise.all([1, 2, 3, 4].map(() => flow.start()));
  await eventually(() => lab.seen.length === 2);
  const runs = await Promise.all(ids.map((id) => flow.get(id)));
  assertEquals(runs.filter((run) => run?.steps.length === 0).length, 2);
  gate.resolve();
  await Promise.all(ids.map((id) => flow.result(id)));
});

Deno.test("start refuses null as its options, and says so", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(() => Promise.resolve());
  await assertRejects(
    () => flow.start(undefined, null as never),
    TypeError,
    "an object, not null",
  );
});

Deno.test("a scheduled job starts one run each time, also if it is repeated", async () => {
  await using lab = new Lab();
  const reports = await lab.deploy((step, input: string) =>
    step.do("report", lab.effect(input))
  );
  assert(lab.node);
  const ticks = lab.node.use("ticks", jobs<string>());
  ticks.work((input, { publish, attempt }) => {
    publish(reports, input);
    if (attempt === 1) throw new Error("again");
  });
  await ticks.schedule("nightly", "0 2 * * *", { data: "sales" });
  await lab.clock.advance(2 * DAY);
  assertEquals(lab.seen, ["sales", "sales"]);
});

Deno.test("a cancel that finds no run is a warning if its start could be in an outbox", async () => {
  await using lab = new Lab();
  const orders = await lab.deploy((step) => step.sleep("ship", DAY));
  assert(lab.node);
  class Customer extends KeyedObject {
    order(id: string): void {
      this.publish(orders, undefined, { id });
    }
  }
  const customers = lab.node.use("customers", objects(Customer));
  const warnings = (): string[] =>
    lab.log.of("warn").filter((line) => line.includes("has found no run"));
  assertEquals(await orders.cancel("unknown"), false);
  assertEquals(warnings(), []);

  await customers.get("ada").order("first");
  await customers.delivered("ada");
  assertEquals(await orders.cancel("first"), true);
  assertEquals(warnings(), []);
  assertEquals(await orders.cancel("second"), false);
  assertMatch(warnings().join(), /await delivered/);
});
