import { assertEquals } from "@std/assert";
import type { Scope } from "../../behaviours/scope.ts";
import { passFor } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { Exchange, type ExchangeEvents } from "./exchange.ts";

const KIND = 200;

for (const isPatient of [true, false]) {
  Deno.test(`a question ${isPatient ? "that is patient waits for" : "gives up on"} a node that falls behind`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const [a, b] = [world.add("a").node, world.add("b").node];
    const create = (scope: Scope<ExchangeEvents>) => new Exchange(scope);
    const [asking, asked] = [a.use("x", create), b.use("x", create)];
    await passFor(clock, b.listen("memory://b"));
    await passFor(clock, a.join("memory://b"));
    await clock.pass(1_000);
    // It answers one question in 500 ms, and never the last.
    let count = 0;
    asked.on(KIND, async () => {
      const time = 500 * ++count;
      await new Promise<void>((resolve) => clock.after(time, resolve));
      return time > 10_000 ? null : () => {};
    });
    const answers = await passFor(
      clock,
      Promise.all(
        Array.from(
          { length: 21 },
          () => asking.ask("b", KIND, () => {}, 2_200, isPatient),
        ),
      ),
    );
    assertEquals(answers.filter(Boolean).length, isPatient ? 20 : 4);
  });
}
