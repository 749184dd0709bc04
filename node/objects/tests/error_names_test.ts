import { assertEquals, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryStorage } from "../../storage/memory.ts";
import { KeyedObject, objects } from "../mod.ts";

const CLASSES = [
  [class TimeoutError extends Error {}, "Error"],
  [class ObjectError extends Error {}, "Error"],
  [class InterruptedError extends Error {}, "Error"],
  [class CardError extends Error {}, "CardError"],
  [
    class extends Error {
      override name = "TimeoutError";
    },
    "TimeoutError",
  ],
] as const;

class Account extends KeyedObject {
  pay(at: number): void {
    throw new (CLASSES[at]?.[0] ?? RangeError)("no answer");
  }
}

Deno.test("the class of an error does not pass for a failure of the call", async () => {
  await using node = createNode({
    cluster: "shop",
    storage: memoryStorage(),
    logLevel: "none",
  });
  const account = node.use("accounts", objects(Account)).get("ada");
  for (const [at, [, name]] of CLASSES.entries()) {
    assertEquals(
      (await assertRejects(() => account.pay(at), Error)).name,
      name,
    );
  }
});
