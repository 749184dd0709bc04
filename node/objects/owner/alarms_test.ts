import { assertEquals } from "@std/assert";
import { pass, passFor } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { KeyedObject } from "../keyed_object.ts";
import { objects } from "../objects.ts";

const MINUTE = 60_000;

class Bell extends KeyedObject {
  set(at: number): void {
    this.setAlarm(at);
  }
  rung(): number {
    return this.store.get("rung") ?? 0;
  }
  override onAlarm(): void {
    this.store.set("rung", this.rung() + 1);
  }
}

Deno.test("an alarm that is far ahead rings once, also if its object stays in use", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { node } = world.add("a", { wallClock: () => clock.now() });
  const bells = node.use(
    "bells",
    objects(Bell, { registers: memoryRegisters(), storage: memoryStorage() }),
  );
  const bell = bells.get("one");
  await passFor(clock, bell.set(clock.now() + 24.5 * MINUTE));
  for (let minute = 0; minute < 40; minute++) {
    const rung = await passFor(clock, bell.rung());
    assertEquals(rung, Number(minute >= 25), `after ${minute} minutes`);
    await pass(clock, MINUTE / 2);
    await passFor(clock, bell.rung());
    await pass(clock, MINUTE / 2);
  }
});
