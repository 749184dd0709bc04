import { assertEquals } from "@std/assert";
import { memoryRegisters } from "../../coordination/memory.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { KeyedObject, objects } from "../mod.ts";
import { addressOf } from "./addresses.ts";
import { senderOf } from "./targets.ts";

Deno.test("the question of a step keeps the alarm of an evicted object that has items", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { node } = world.add("a");
  const scope = node.use("probe", (scope) => scope);
  const at = scope.wallClock() + 3_600_000;
  let isEvicted = false;
  class Timer extends KeyedObject {
    plan(): void {
      this.signal.addEventListener("abort", () => isEvicted = true);
      this.setAlarm(at);
      this.publish(timers.get("other"), "fail");
    }
    fail(): void {
      throw new Error("a bug");
    }
    next(): number | null {
      return this.alarm;
    }
    override onAlarm(): void {}
  }
  const stored = { registers: memoryRegisters(), storage: memoryStorage() };
  const timers = node.use("timers", objects(Timer, { ...stored, idle: 50 }));
  await clock.settle(timers.get("a").plan());
  await clock.passUntil(() => isEvicted);
  const item = { method: "", args: new Uint8Array(), replyTo: ["run", "", ""] };
  let isTaken = false;
  while (!isTaken) {
    await clock.settle(senderOf(scope, addressOf("timers", "a"))!.send({
      entries: [{ id: "question", size: 1, item }],
      isCurrent: () => true,
      isSaved: () => false,
      remove: () => Promise.resolve(isTaken = true),
    }));
  }
  assertEquals(await clock.settle(timers.get("a").next()), at);
});
