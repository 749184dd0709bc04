/** Functions that race waits at random. The test runs a few seeds; `SEEDS=1000` runs many. */
import { assertEquals } from "@std/assert";
import fc from "fast-check";
import { FROM, rounds } from "../../../tests/harness/seeds.ts";
import type { Step } from "../mod.ts";
import { DAY, HOUR, Lab, MINUTE } from "./_lab.ts";

interface Round {
  /** The names of each wait of the race. */
  readonly waits: readonly (readonly string[])[];
  readonly timeout: number;
  /** `true` if the race uses the waits of earlier ones in place of new waits. */
  readonly reuses: boolean;
  readonly next: "work" | "sleep" | "nothing";
}

const ROUNDS = fc.array(
  fc.record({
    waits: fc.array(fc.subarray(["a", "b"], { minLength: 1 }), {
      maxLength: 3,
    }),
    timeout: fc.constantFrom(Infinity, 90 * MINUTE),
    reuses: fc.boolean(),
    next: fc.constantFrom("work", "sleep", "nothing"),
  }),
  { minLength: 4, maxLength: 10 },
);
/** The messages that are sent together, every 50 minutes. */
const SENDS = fc.array(fc.array(fc.constantFrom("a", "b"), { maxLength: 3 }));

/** Returns the data of all messages that the races, and then plain waits, have got. */
async function race(step: Step, all: readonly Round[]): Promise<unknown[]> {
  const got = new Set<{ readonly data: unknown }>();
  const earlier: Promise<{ readonly data: unknown } | null>[] = [];
  for (const { waits, timeout, reuses, next } of all) {
    const entrants = reuses
      ? earlier.splice(0, waits.length)
      : waits.map((names) => step.waitFor(names, { timeout }));
    const message = await Promise.race([...entrants, step.sleep("gap", HOUR)]);
    earlier.push(...entrants);
    if (message) got.add(message);
    if (next === "work") await step.do("work", () => {});
    if (next === "sleep") await step.sleep("rest", HOUR);
  }
  for (let one; (one = await step.waitFor(["a", "b"], { timeout: DAY }));) {
    got.add(one);
  }
  return Array.from(got, ({ data }) => data);
}

Deno.test("however a function races its waits, it gets each message once", async () => {
  await using lab = new Lab();
  const flow = await lab.deploy(race, { keep: 3 * DAY });
  const getsAll = fc.asyncProperty(ROUNDS, SENDS, async (all, sends) => {
    const id = await flow.start(all);
    const sent: number[] = [];
    for (const names of sends) {
      await lab.clock.advance(50 * MINUTE);
      for (const name of names) {
        await flow.send(id, name, sent.length);
        sent.push(sent.length);
      }
    }
    await lab.clock.advance(2 * DAY);
    assertEquals((await flow.result(id)).sort(), sent.sort());
  });
  await fc.assert(getsAll, { seed: FROM, numRuns: rounds(25) });
});
