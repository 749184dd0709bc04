/** Which wait gets a message. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryStorage } from "@devts/devts/storage";
import { eventually } from "../../../node/tests/_support.ts";
import {
  type Step,
  type Workflow,
  workflow,
  WorkflowError,
  type WorkflowOptions,
} from "../mod.ts";
import { type Scenario, testRule } from "./_faults.ts";
import { DAY, HOUR, Lab } from "./_lab.ts";

const EARLY = { early: true };

/** Waits inside an async function, which hides from the run that the wait loses a race. */
async function hidden(step: Step, name: string): Promise<unknown> {
  return (await step.waitFor(name))?.data ?? true;
}

/** Races a wait against a reminder on three days, and returns the day of the approval. */
async function remind(step: Step): Promise<number | "expired"> {
  for (let day = 0; day < 3; day++) {
    const waits = [hidden(step, "approval"), step.sleep("remind", DAY)];
    if (await Promise.race(waits)) return day;
  }
  return "expired";
}

const inLoop: Scenario = async (lab) => {
  const flow = await lab.deploy(remind, { keep: 9 * DAY });
  const id = await flow.start();
  await lab.clock.advance(2.5 * DAY);
  await flow.send(id, "approval");
  await lab.clock.advance(DAY);
  assertEquals(await flow.result(id), 2);
};

const latestFirst: Scenario = async (lab) => {
  const flow = await lab.deploy(async (step) => {
    for (let day = 0; day < 3; day++) {
      const approval = await new Promise((resolve) => {
        step.waitFor("approval").then(resolve);
        step.sleep("remind", DAY).then(resolve);
      });
      if (approval) return day;
    }
  }, { keep: 9 * DAY, waitOrder: "latest" });
  const id = await flow.start();
  await lab.clock.advance(2.5 * DAY);
  await flow.send(id, "approval");
  await lab.clock.advance(DAY);
  assertEquals((await flow.get(id))?.result, 2);
};

const afterDowntime: Scenario = async (lab) => {
  const gate = Promise.withResolvers<void>();
  const flow = await lab.deploy(
    (step, blocks: boolean): Promise<unknown> =>
      blocks ? step.do("block", () => gate.promise) : remind(step),
    { keep: 9 * DAY },
    { maxExecuting: 1 },
  );
  const id = await flow.start(false);
  await lab.clock.advance(0);
  await flow.start(true);
  await eventually(() => flow.counters.executingRuns === 1);
  // The reminder and then the message are due before the run gets its turn.
  lab.skip(1.5 * DAY);
  await flow.send(id, "approval");
  gate.resolve();
  await lab.clock.advance(3 * DAY);
  assertEquals((await flow.get(id))?.result, 1);
};

const duringWork: Scenario = async (lab) => {
  const flow = await lab.deploy(async (step) => {
    const all = [];
    for (let round = 0; round < 5; round++) {
      const waits = [step.waitFor("m"), step.sleep("remind", DAY)];
      const message = await Promise.race(waits);
      if (message) all.push(await step.do("handle", () => message.data));
    }
    return all;
  }, { keep: 9 * DAY });
  const id = await flow.start();
  await lab.clock.advance(2.5 * DAY);
  await Promise.all([1, 2, 3].map((n) => flow.send(id, "m", n)));
  await lab.clock.advance(3 * DAY);
  assertEquals(await flow.result(id), [1, 2, 3]);
};

const byNameAndId: Scenario = async (lab) => {
  const flow = await lab.deploy((step) => step.waitFor("never"));
  const id = await flow.start();
  for (const name of ["paid", "shipped", "paid", "shipped"]) {
    assertEquals(await flow.send(id, name, 1, { id: "order-7" }), true);
  }
  const { unread = [] } = await flow.get(id) ?? {};
  assertEquals(unread.map(({ name }) => name), ["paid", "shipped"]);
};

Deno.test("a loop that races a wait gets its message", async () => {
  await using lab = new Lab();
  await inLoop(lab);
});
testRule("with waitOrder, it also does in a hand-made race", latestFirst, {
  file: "wait_queue.ts",
  code: "b.turn - a.turn",
  fault: "a.turn - b.turn",
});
testRule("it also does if the run is late", afterDowntime, {
  file: "waits.ts",
  code: "wakeups.every(({ call }) => isDo(call) || isChild(call))",
  fault: "true",
});
testRule(
  "it gets the messages that come while it works, in order",
  duringWork,
  {
    file: "readers.ts",
    code: "hasLost ? []",
    fault: "true ? []",
  },
);
testRule("messages are duplicates by name and id", byNameAndId, {
  file: "inbox.ts",
  code: "names?.includes(name) === true",
  fault: "names !== undefined",
});

Deno.test("with messageIdScope, an id counts across names, also after a deploy without the option", async () => {
  await using lab = new Lab();
  const run = (step: Step): Promise<unknown> => step.waitFor("never");
  const before = await lab.deploy(run);
  const id = await before.start();
  await before.send(id, "yes", 1, { id: "first" });
  const flow = await lab.deploy(run, { messageIdScope: "run" });
  await flow.send(id, "no", 2, { id: "first" });
  await flow.send(id, "no", 3, { id: "second" });
  await flow.send(id, "yes", 4, { id: "second" });
  const after = await lab.deploy(run);
  await after.send(id, "yes", 5, { id: "second" });
  assertEquals((await after.get(id))?.unread.map(({ data }) => data), [1, 3]);
});

/** Sends a message between a race that its wait has lost and the next wait. */
function betweenRaces(race: (step: Step) => Promise<unknown>): Scenario {
  return async (lab) => {
    const flow = await lab.deploy(async (step) => {
      await race(step).catch(() => {});
      await step.sleep("rest", DAY);
      return (await step.waitFor("m", { timeout: DAY }))?.data;
    }, { keep: 9 * DAY });
    const id = await flow.start();
    await lab.clock.advance(2 * HOUR);
    await flow.send(id, "m", 1);
    await lab.clock.advance(2 * DAY);
    assertEquals([await flow.result(id), lab.log.of("warn")], [1, []]);
  };
}

testRule(
  "a wait that has lost a race leaves its message to the next one",
  betweenRaces((step) =>
    Promise.race([step.waitFor("m"), step.sleep("gap", HOUR)])
  ),
  {
    file: "invocation.ts",
    code: "call.interest.hasLost && keptBy(row)",
    fault: "false",
  },
);

const RACES: Readonly<Record<string, (step: Step) => Promise<unknown>>> = {
  "a step with work": (step) =>
    Promise.race([step.waitFor("m"), step.do("fast", () => {})]),
  "a step with a callback": (step) =>
    Promise.race([step.waitFor("m"), step.sleep("gap", 0).then(() => "late")]),
  "an async function": (step) =>
    Promise.race([
      step.waitFor("m"),
      (async () => await step.sleep("gap", 0))(),
    ]),
  "a value": (step) => Promise.race([step.waitFor("m"), null]),
  "another wait, in Promise.any": (step) =>
    Promise.any([step.waitFor("m"), step.waitFor("n", { timeout: HOUR })]),
  "a rejection, in Promise.all": (step) =>
    Promise.all([
      step.waitFor("m"),
      step.sleep("gap", 0).then(() => Promise.reject(new Error("no"))),
    ]),
};
for (const [winner, race] of Object.entries(RACES)) {
  Deno.test(`so does one that has lost against ${winner}`, async () => {
    await using lab = new Lab();
    await betweenRaces(race)(lab);
  });
}

Deno.test("a wait that has lost a race gets its message or its timeout once it is awaited again", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const wait = step.waitFor("m", { timeout: 3 * HOUR });
    await Promise.race([wait, step.sleep("gap", HOUR)]);
    await step.sleep("rest", DAY);
    return await wait;
  }, { keep: 9 * DAY });
  for (const id of ["in time", "late"]) await flow.start(undefined, { id });
  await lab.clock.advance(2 * HOUR);
  await flow.send("in time", "m", 1);
  await lab.clock.advance(2 * HOUR);
  await flow.send("late", "m", 2);
  await lab.clock.advance(DAY);
  assertEquals(await flow.result("in time"), { data: 1 });
  assertEquals(await flow.result("late"), null);
});

Deno.test("a wait that has lost a race still serves a branch that awaits it, and its callbacks", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const got: unknown[] = [];
    const first = step.waitFor("a");
    (async () => got.push((await first)?.data))();
    const second = step.waitFor("b").then((one) => got.push(one?.data));
    await Promise.race([first, second, step.sleep("gap", 0)]);
    await step.sleep("rest", DAY);
    return got;
  });
  const id = await flow.start();
  await lab.clock.advance(HOUR);
  await flow.send(id, "a", 1);
  await flow.send(id, "b", 2);
  await lab.clock.advance(DAY);
  assertEquals(await flow.result(id), [1, 2]);
});

/** Runs a function that gets one message after two hours, and resolves to its result. */
async function resultWithMessage(
  run: (step: Step) => Promise<unknown>,
): Promise<unknown> {
  await using lab = new Lab();
  const flow = await lab.deploy(run);
  const id = await flow.start();
  await lab.clock.advance(2 * HOUR);
  await flow.send(id, "m", 1);
  await lab.clock.advance(12 * HOUR);
  assertEquals((await flow.get(id))?.state, "done");
  return await flow.result(id);
}

Deno.test("the callback of a wait that has lost a race gets its message during a step", async () => {
  const rounds = await resultWithMessage(async (step) => {
    let isStopped = false;
    const stop = step.waitFor("m").then(() => isStopped = true);
    await Promise.race([stop, step.sleep("gap", 0)]);
    let round = 0;
    for (; round < 3 && !isStopped; round++) {
      await step.do("work", { backoff: 3 * HOUR }, ({ attempt }) => {
        if (attempt === 1) throw new Error("again");
      });
    }
    return round;
  });
  assertEquals(rounds, 1);
});

Deno.test("a wait that has lost a hand-made race still serves a branch that awaits it", async () => {
  const message = await resultWithMessage(async (step) => {
    const [wait, gap] = [step.waitFor("m"), step.sleep("gap", HOUR)];
    const branch = (async () => await wait)();
    await new Promise<unknown>((resolve, reject) => {
      wait.then(resolve, reject);
      gap.then(resolve, reject);
    });
    return await branch;
  });
  assertEquals(message, { data: 1 });
});

Deno.test("a function can poll a wait by racing it against a step that has ended", async () => {
  const message = await resultWithMessage(async (step) => {
    const [wait, ended] = [step.waitFor("m"), step.do("first", () => null)];
    for (let round = 0; round < 9; round++) {
      const got = await Promise.race([wait, ended]);
      if (got) return got;
      await step.sleep("rest", HOUR);
    }
  });
  assertEquals(message, { data: 1 });
});

Deno.test("a function can poll a wait that has lost a race against a resolved promise", async () => {
  const message = await resultWithMessage(async (step) => {
    const wait = step.waitFor("m");
    await Promise.race([wait, step.sleep("gap", 0)]);
    await step.sleep("rest", 3 * HOUR);
    return await Promise.race([wait, Promise.resolve(null)]);
  });
  assertEquals(message, { data: 1 });
});

Deno.test("of two losers with messages, the first argument wins the next race", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const waits = [step.waitFor("a"), step.waitFor("b")];
    await Promise.race([...waits, step.sleep("gap", 0)]);
    await step.sleep("rest", DAY);
    return await Promise.race(waits);
  });
  const id = await flow.start();
  await lab.clock.advance(HOUR);
  for (const name of ["b", "a"]) await flow.send(id, name, name);
  await lab.clock.advance(DAY);
  assertEquals(await flow.result(id), { data: "a" });
});

/** Sends one message to a wait that has lost a race. Returns what `go` and a later wait get. */
async function afterLoss(
  lab: Lab,
  go: (step: Step, loser: Promise<unknown>) => Promise<unknown>,
): Promise<unknown> {
  const flow = await lab.deploy(async (step) => {
    const loser = step.waitFor("m");
    await Promise.race([loser, step.sleep("gap", 0)]);
    await step.sleep("rest", 2 * HOUR);
    const first = await go(step, loser);
    await step.sleep("replay", HOUR);
    return [first, await step.waitFor("m", { timeout: HOUR })];
  });
  const id = await flow.start();
  await lab.clock.advance(HOUR);
  await flow.send(id, "m", 1);
  await lab.clock.advance(0);
  assertEquals((await flow.get(id))?.unread, [{ name: "m", data: 1 }]);
  await lab.clock.advance(9 * HOUR);
  return await flow.result(id);
}

testRule("a loser passes its message on only once", async (lab) => {
  const got = await afterLoss(lab, (step) => step.waitFor("m"));
  assertEquals(got, [{ data: 1 }, null]);
}, { file: "journal.ts", code: "this.#unsaved.add(keeper);", fault: "" });

testRule("a loser does not pass on what a step has read", async (lab) => {
  const got = await afterLoss(
    lab,
    (step, loser) => step.do("read", () => loser),
  );
  assertEquals(got, [{ data: 1 }, null]);
}, { file: "invocation.ts", code: "if (row.kept)", fault: "if (false)" });

testRule(
  "an awaited wait comes before a later one that has lost",
  async (lab) => {
    const flow = await lab.deploy(async (step) => {
      const first = step.waitFor("m", { timeout: 2 * HOUR });
      await step.sleep("gap", 0);
      await Promise.race([hidden(step, "m"), step.sleep("gap", 0)]);
      return await first;
    }, { waitOrder: "latest" });
    const id = await flow.start();
    await lab.clock.advance(HOUR);
    await flow.send(id, "m", 1);
    await lab.clock.advance(2 * HOUR);
    assertEquals((await flow.get(id))?.result, { data: 1 });
  },
  { file: "wait_queue.ts", code: "!mayHaveLost", fault: "true" },
);

Deno.test("a loser leaves its message also if other code has wrapped Promise.race", async () => {
  const { race } = Promise;
  using undo = new DisposableStack();
  undo.defer(() => void (Promise.race = race));
  const wrapped = Promise.race = race.bind(Promise);
  await using lab = new Lab();
  await betweenRaces((step) =>
    Promise.race([step.waitFor("m"), step.sleep("gap", 0)])
  )(lab);
  assertEquals(Promise.race, wrapped);
});

Deno.test("the log warns if the function uses a loser after a newer wait", async () => {
  await using lab = new Lab();
  await afterLoss(lab, async (step, loser) => {
    await step.waitFor("m");
    await Promise.race([loser, null]);
  });
  assertMatch(lab.log.of("warn").join(), /a newer one may have taken its/);
});

Deno.test("wrappers that have lost count their votes while the run works", async () => {
  const count = await resultWithMessage(async (step) => {
    let votes = 0;
    for (let round = 0; round < 2; round++) {
      const vote = step.waitFor("m").then(() => votes++);
      await Promise.race([vote, step.sleep("gap", 0)]);
    }
    await step.do("work", { backoff: 9 * HOUR }, ({ attempt }) => {
      if (attempt === 1) throw new Error("again");
    });
    return votes;
  });
  assertEquals(count, 1);
});

Deno.test("a wait for several names takes only the oldest message, also in a replay", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => [
    await step.waitFor(["yes", "no"]),
    await step.waitFor(["no", "yes"]),
    await step.waitFor(["yes", "no"], { timeout: HOUR }),
    await step.waitFor(["no"]),
  ]);
  await flow.send("r", "other", undefined, EARLY);
  await flow.send("r", "yes", 1, EARLY);
  await flow.send("r", "no", 2, EARLY);
  await flow.start(undefined, { id: "r" });
  await lab.clock.advance(HOUR);
  await flow.send("r", "yes", 3);
  await flow.send("r", "no", 4);
  assertEquals(await flow.result("r"), [
    { name: "yes", data: 1 },
    { name: "no", data: 2 },
    null,
    { name: "no", data: 4 },
  ]);
  const run = await flow.get("r");
  assertEquals(run?.unread.map(({ name }) => name), ["other", "yes"]);
  assertEquals(run?.steps[1]?.name, "no | yes#2");
});

Deno.test("a wait needs a name", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy((step, names: string[]) => step.waitFor(names));
  for (const names of [[], ["a", ""]]) {
    const id = await flow.start(names);
    await assertRejects(() => flow.result(id), WorkflowError, "name");
  }
});

Deno.test("waits that the function still awaits all get their messages", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    const votes = [step.waitFor("vote"), step.waitFor("vote")];
    await step.sleep("gap", HOUR);
    votes.push(step.waitFor("vote"));
    await step.do("mail", () => {});
    return (await Promise.all(votes)).map((vote) => vote?.data);
  });
  const id = await flow.start();
  await lab.clock.advance(HOUR);
  for (const n of [1, 2, 3]) await flow.send(id, "vote", n);
  assertEquals(await flow.result(id), [1, 2, 3]);
});

type Waiting = Promise<{ readonly data: unknown } | null>;

/** Sends 1 and 2 to a function with waits of two turns, and expects what `use` returns after a replay. */
function twoWaits(
  use: (
    older: Waiting,
    ask: () => Waiting,
    step: Step,
  ) => Promise<Awaited<Waiting>[]>,
  expected: number[],
  options: WorkflowOptions = { waitOrder: "latest" },
): Scenario {
  return async (lab) => {
    const flow = await lab.deploy(async (step) => {
      const older = step.waitFor("m");
      await step.do("between", () => {});
      const messages = await use(older, () => step.waitFor("m"), step);
      await step.sleep("replay", HOUR);
      return messages.map((one) => one?.data);
    }, options);
    const id = await flow.start();
    await lab.clock.advance(0);
    for (const n of [1, 2]) await flow.send(id, "m", n);
    await lab.clock.advance(2 * HOUR);
    assertEquals(await flow.result(id), expected);
  };
}

testRule(
  "in the order latest, a wait that is set aside leaves the message to the older one that the function awaits",
  twoWaits(async (older, ask) => {
    const newer = ask();
    return [await older, await newer];
  }, [1, 2]),
  { file: "wait_queue.ts", code: "? oldest : wait", fault: "? wait : wait" },
);
testRule(
  "it does not leave it to one that the function may have left behind",
  twoWaits(async (older, ask, step) => {
    older.then(() => {});
    const newer = ask();
    await step.sleep("remind", HOUR);
    return [await newer];
  }, [1]),
  { file: "interest.ts", code: ">= newer.#number", fault: "> 0" },
);
testRule(
  "by default, waits that are awaited together get their messages by age",
  twoWaits((older, ask) => Promise.all([older, ask()]), [1, 2], {}),
  { file: "wait_queue.ts", code: "ORDERS[order]", fault: "ORDERS.latest" },
);

Deno.test("a workflow declares the names and the data of its messages", async () => {
  interface Messages {
    paid: number;
    refused: string;
    closed: void;
  }
  const note = (step: Step): Promise<void> => step.do("note", () => {});
  const pay = workflow(async (step: Step<Messages>, isWrong: boolean) => {
    // @ts-expect-error It is misspelled.
    if (isWrong) await step.waitFor("payed");
    // @ts-expect-error So is this one.
    if (isWrong) await step.waitFor(["paid", "refuse"]);
    await note(step);
    const first: number | undefined = (await step.waitFor("paid"))?.data;
    const next = await step.waitFor(["paid", "refused"]);
    return [first, next?.name === "refused" && next.data.toUpperCase()];
  });
  const storage = memoryStorage();
  await using node = createNode({ cluster: "test", storage, logLevel: "none" });
  const flow = node.use("pay", pay);
  await node.start({ listen: "tcp://127.0.0.1:0" });
  // @ts-expect-error It is misspelled.
  await assertRejects(() => flow.send("other", "payed", 1));
  // @ts-expect-error Its data is a number.
  await assertRejects(() => flow.send("other", "paid", "1"));
  // @ts-expect-error It needs data.
  await assertRejects(() => flow.send("other", "paid"));
  await flow.send("r", "closed", undefined, EARLY);
  await flow.send("r", "paid", 5, EARLY);
  await flow.send("r", "refused", "no", EARLY);
  const loose: Workflow<boolean, unknown> = flow;
  await loose.start(false, { id: "r" });
  assertEquals(await flow.result("r"), [5, "NO"]);
});

Deno.test("the log names a run that ends with unread messages", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy((step) => step.waitFor("m"));
  for (const id of ["one", "three", "three", "three"]) {
    await flow.send(id, "m", undefined, EARLY);
  }
  for (const id of ["one", "three"]) {
    await flow.result(await flow.start(undefined, { id }));
  }
  assertEquals(
    [lab.log.of("warn").length, flow.counters.unreadMessages],
    [1, 2],
  );
  assertMatch(lab.log.of("warn").join(), /"three" has ended with 2 unread/);
});
