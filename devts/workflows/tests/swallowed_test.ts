/** Messages that go to a wait which the function has left behind, out of the run's sight. */
import { assertEquals, assertMatch } from "@std/assert";
import type { Step } from "../mod.ts";
import { type Scenario, testRule } from "./_faults.ts";
import { DAY, HOUR, Lab } from "./_lab.ts";

type Round = (step: Step) => Promise<unknown>;

async function hidden(step: Step, name: string): Promise<unknown> {
  return (await step.waitFor(name))?.data ?? true;
}

/** A race of a library, whose arguments the run cannot see. */
function firstOf(...all: Promise<unknown>[]): Promise<unknown> {
  return new Promise((resolve) => {
    for (const one of all) one.then((value) => resolve(value));
  });
}

const gap = async (step: Step): Promise<void> => await step.sleep("gap", HOUR);

function pair(step: Step): Promise<unknown> {
  return Promise.all([step.waitFor("m"), step.waitFor("other")]);
}

const LOSERS = {
  "behind then": (step) =>
    Promise.race([step.waitFor("m").then(() => {}), gap(step)]),
  "in an async function": (step) =>
    Promise.race([hidden(step, "m"), gap(step)]),
  "in a function that takes a step with the message": (step) =>
    Promise.race([
      hidden(step, "m").then(() => step.do("note", () => {})),
      gap(step),
    ]),
  "in a function that then waits for something else": (step) =>
    Promise.race([
      hidden(step, "m").then(() => step.waitFor("other")),
      gap(step),
    ]),
  "in a function in a Promise.all inside a loser": (step) =>
    Promise.race([
      (async () =>
        await Promise.all([hidden(step, "m"), hidden(step, "other")]))(),
      gap(step),
    ]),
  "in a race inside a loser": (step) =>
    Promise.race([
      Promise.race([step.waitFor("m"), step.sleep("long", 9 * DAY)]),
      gap(step),
    ]),
  "in a Promise.all": (step) => Promise.race([pair(step), gap(step)]),
  "in a Promise.all in an async function": (step) =>
    Promise.race([(async () => await pair(step))(), gap(step)]),
  "in a race built with new Promise": (step) =>
    firstOf(step.waitFor("m"), step.sleep("gap", HOUR)),
  "in an async function in such a race": (step) =>
    firstOf(hidden(step, "m"), gap(step)),
  "in a function beside a rejection in Promise.all": (step) =>
    Promise.all([
      hidden(step, "m"),
      gap(step).then(() => Promise.reject(new Error("no"))),
    ]).catch(() => {}),
} satisfies Record<string, Round>;

/** Sends a message at a time after the race. The next wait begins after a day. */
function afterRace(race: Round, time: number): Scenario {
  return async (lab) => {
    const flow = await lab.deploy(async (step) => {
      await race(step);
      await step.sleep("rest", DAY);
      return (await step.waitFor("m", { timeout: DAY }))?.data ?? "none";
    }, { keep: 9 * DAY });
    const id = await flow.start();
    await lab.clock.advance(time);
    await flow.send(id, "m", 1);
    await lab.clock.advance(3 * DAY);
    const { error } = await flow.get(id) ?? {};
    if (error) {
      assertMatch(
        error.message,
        /"m" has taken a message .* "m#2" .*step\.race/,
      );
      await flow.retry(id);
    }
    assertEquals(await flow.result(id), 1);
  };
}

for (const [where, race] of Object.entries(LOSERS)) {
  for (
    const [when, time] of [["before", 2 * HOUR], ["during", 1.5 * DAY]] as const
  ) {
    Deno.test(`a wait ${where} swallows no message ${when} the next wait`, async () => {
      await using lab = new Lab();
      await afterRace(race, time)(lab);
    });
  }
}

testRule(
  "a loser that settles shows a swallowed message",
  afterRace(
    async (step) => {
      const loser = hidden(step, "m").then(() => step.do("note", () => {}));
      await step.sleep("first", 0);
      await Promise.race([loser, gap(step)]);
    },
    2 * HOUR,
  ),
  {
    file: "races.ts",
    code: "this.#swallowed.reachedLoser(interest);",
    fault: "",
  },
);
testRule(
  "so does a replay with the message at the newer wait",
  afterRace(LOSERS["in a race built with new Promise"], 2 * HOUR),
  {
    file: "execution.ts",
    code: "turn === order && swallowed.hasGoneOn",
    fault: "false",
  },
);

testRule(
  "a wait that only looks like a loser gets no message twice",
  async (lab) => {
    const flow = await lab.deploy(async (step) => {
      const older = step.waitFor("m").then((one) => one?.data);
      await gap(step);
      const newer = await step.waitFor("m");
      await step.do("note", () => {});
      return [newer?.data, await older];
    });
    const id = await flow.start();
    await lab.clock.advance(2 * HOUR);
    await flow.send(id, "m", "ada");
    await lab.clock.advance(HOUR);
    await flow.retry(id);
    await lab.clock.advance(HOUR);
    await flow.send(id, "m", "bob");
    await lab.clock.advance(HOUR);
    assertEquals((await flow.get(id))?.result, ["ada", "bob"]);
  },
  { file: "execution.ts", code: "probe?.matches && row", fault: "false" },
);

Deno.test("a swallowed message that no wait wants counts as unread", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(async (step) => {
    await LOSERS["in an async function"](step);
    await step.sleep("rest", 2 * HOUR);
  });
  const id = await flow.start();
  await lab.clock.advance(2 * HOUR);
  await flow.send(id, "m", 1);
  await lab.clock.advance(2 * HOUR);
  const run = await flow.get(id);
  assertEquals([run?.state, run?.unread], ["done", [{ name: "m", data: 1 }]]);
});

Deno.test("a crash does not skip the failure for a swallowed message", async () => {
  await using lab = new Lab();
  const began = Promise.withResolvers<void>();
  const deploy = (work: () => unknown) =>
    lab.deploy(async (step) => {
      await LOSERS["in an async function"](step);
      await step.sleep("rest", 2 * HOUR);
      const slow = step.do("slow", work);
      await step.sleep("soon", 0);
      await step.waitFor("m");
      await slow;
    });
  const before = await deploy(() => new Promise(() => began.resolve()));
  const id = await before.start();
  await lab.clock.advance(2 * HOUR);
  await before.send(id, "m");
  const advanced = lab.clock.advance(HOUR);
  await began.promise;
  for (let isOver = false; !isOver;) {
    const { steps = [] } = await before.get(id) ?? {};
    isOver = steps.some(({ name, state }) =>
      name === "soon" && state === "done"
    );
  }
  await lab.node?.close();
  await advanced;
  lab.node = null;
  const after = await deploy(() => {});
  await lab.clock.advance(HOUR);
  assertMatch(
    (await after.get(id))?.error?.message ?? "",
    /has taken a message/,
  );
});

const UNRACED: Readonly<Record<string, Round>> = {
  async "is awaited later"(step) {
    const wait = step.waitFor("m");
    await step.do("ask", () => {});
    await step.sleep("rest", 4 * HOUR);
    return await wait;
  },
  async "loses behind an async function, and is raced again"(step) {
    const wait = hidden(step, "m");
    while (!await Promise.race([wait, step.sleep("gap", 0)])) {
      await step.sleep("rest", 4 * HOUR);
    }
  },
  async "stands in a Promise.all that loses, and is awaited later"(step) {
    const all = Promise.all([
      step.waitFor("m"),
      step.sleep("late", 3 * HOUR),
      step.sleep("later", 5 * HOUR),
    ]);
    await Promise.race([all, gap(step)]);
    await step.sleep("rest", 3 * HOUR);
    await all;
  },
  "stands in Promise.all": (step) =>
    Promise.all([
      step.waitFor("m"),
      step.do("ask", () => {}).then(() => step.sleep("rest", 4 * HOUR)),
    ]),
  "ends one of two branches": (step) =>
    Promise.all([
      step.sleep("first", 0).then(() => hidden(step, "m")),
      step.sleep("gap", HOUR).then(() => step.sleep("rest", 4 * HOUR)),
    ]),
  async "is in a helper that is awaited later"(step) {
    const wait = hidden(step, "m");
    await step.sleep("rest", 4 * HOUR);
    await wait;
  },
  async "is in a helper that is awaited before a newer one"(step) {
    const older = hidden(step, "m");
    await step.sleep("gap", 0);
    const newer = step.waitFor("m", { timeout: 4 * HOUR });
    await older;
    await newer;
  },
  async "is in a helper that joins a newer one"(step) {
    const older = hidden(step, "m");
    await step.sleep("rest", 4 * HOUR);
    await Promise.all([older, step.waitFor("m", { timeout: HOUR })]);
  },
  async "wins a race, whose loser ends later"(step) {
    await hidden(step, "m");
    await Promise.race([gap(step), step.sleep("short", 0).then(() => {})]);
    await step.sleep("rest", 4 * HOUR);
  },
};

function goesOn(round: Round): Scenario {
  return async (lab) => {
    const flow = await lab.deploy(async (step) => {
      await round(step);
      return await step.waitFor("m", { timeout: HOUR });
    });
    const id = await flow.start();
    await lab.clock.advance(2 * HOUR);
    await flow.send(id, "m");
    await lab.clock.advance(12 * HOUR);
    const run = await flow.get(id);
    assertEquals([run?.state, run?.result], ["done", null]);
  };
}

for (const [how, round] of Object.entries(UNRACED)) {
  Deno.test(`a run goes on if its wait ${how}`, async () => {
    await using lab = new Lab();
    await goesOn(round)(lab);
  });
}

testRule(
  "a helper that is set aside is no loser",
  goesOn(UNRACED["is in a helper that is awaited later"]!),
  {
    file: "execution.ts",
    code: "turn === order && swallowed.hasGoneOn",
    fault: "true",
  },
);
