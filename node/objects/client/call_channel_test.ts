import { assert, assertEquals } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { memory } from "@devts/transport/memory";
import { eventually, Log } from "../../tests/_support.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { KeyedObject, type Objects, objects } from "../mod.ts";

class Value extends KeyedObject {
  get(): number {
    return 1;
  }
}

/** Starts a node that owns all values, and another one. */
async function start(stack: AsyncDisposableStack): Promise<{
  readonly node: Node;
  readonly other: Node;
  readonly values: Objects<Value>;
  readonly remotes: Objects<Value>;
}> {
  const registers = memoryRegisters();
  const options = { cluster: "test", transport: memory(), logger: new Log() };
  const node = stack.use(createNode({ ...options, id: "a" }));
  await node.listen("memory://a");
  const storage = memoryStorage();
  const values = node.use("values", objects(Value, { registers, storage }));
  await values.ready;
  const other = stack.use(createNode({ ...options, id: "b" }));
  await other.join("memory://a");
  const remotes = other.use("values", objects(Value, { registers }));
  return { node, other, values, remotes };
}

Deno.test("the calls of several callers share a message in each turn of the event loop", async () => {
  await using stack = new AsyncDisposableStack();
  const { node, remotes } = await start(stack);
  assertEquals(await remotes.get("one").get(), 1);
  let messages = 0;
  node.on("values/c", () => void messages++);
  const callers = Array.from({ length: 8 }, async (_, caller) => {
    for (let i = 0; i < 50; i++) {
      await remotes.get(`${caller}`).get();
      // Each has another number of steps to its next call.
      for (let step = 0; step < caller; step++) await null;
    }
  });
  await Promise.all(callers);
  assert(messages > 0 && messages < 100, `${messages} messages`);
});

Deno.test("objects() counts calls and replies that it cannot read, and goes on", async () => {
  await using stack = new AsyncDisposableStack();
  const { other, values } = await start(stack);
  for (const event of ["values/c", "values/r"]) {
    for (const data of [new Uint8Array(7).fill(255), "?", 1, null]) {
      await other.send("a", event, data);
    }
  }
  await eventually(() => values.counters.malformed === 8);
  assertEquals(await values.get("one").get(), 1);
});
