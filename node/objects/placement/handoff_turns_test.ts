import { assertEquals } from "@std/assert";
import { VirtualClock } from "@devts/routing/testing";
import { inHandoffTurn } from "./handoff_turns.ts";

/** Returns when each handoff starts, if each takes `time` ms. */
async function startsOf(
  length: number,
  time: number,
  timeout = 60_000,
): Promise<number[]> {
  const clock = new VirtualClock();
  const node = {};
  const zero = clock.now();
  const starts: number[] = [];
  const handOff = (): Promise<void> => {
    starts.push(clock.now() - zero);
    return new Promise((done) => clock.after(time, done));
  };
  await clock.settle(
    Promise.all(
      Array.from(
        { length },
        () => inHandoffTurn(node, clock, timeout, handOff),
      ),
    ),
  );
  return starts;
}

Deno.test("a node hands off two features at a time, and slow ones delay the others only a little", async () => {
  assertEquals(await startsOf(5, 30), [0, 0, 30, 30, 60]);
  assertEquals(await startsOf(5, 30_000), [0, 0, 200, 200, 400]);
  const starts = await startsOf(200, 30_000);
  assertEquals([starts.length, starts.at(-1)], [200, 2_000]);
});

Deno.test("the turns leave most of a short drain to the handoffs", async () => {
  assertEquals((await startsOf(45, 100, 1_000)).at(-1), 200);
});
