/** Objects on several nodes of a process. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { json } from "@devts/protocol/json";
import { msgpackr } from "@devts/protocol/msgpackr";
import { memory } from "@devts/transport/memory";
import { eventually, Log } from "../../tests/_support.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage, type Storage } from "../../storage/mod.ts";
import {
  KeyedObject,
  ObjectError,
  type Objects,
  objects,
  TimeoutError,
} from "../mod.ts";
import { internalObjects } from "../objects.ts";

class Room extends KeyedObject<string> {
  say(line: string, times = 1): string {
    for (let i = 0; i < times; i++) this.store.append("line/", line);
    this.emit(line);
    return line;
  }
  lines(): string[] {
    return this.store.list("line/");
  }
  fail(): never {
    throw new RangeError("no");
  }
  async slow(): Promise<string> {
    await new Promise((resolve) => setTimeout(resolve, 200));
    return "done";
  }
  never(): Promise<void> {
    return new Promise(() => {});
  }
  override onWatch(): number {
    return this.lines().length;
  }
}

/** Starts three hosts that store each key on all of them, and a node that only calls. */
async function start(
  stack: AsyncDisposableStack,
  codec: ReturnType<typeof json>,
): Promise<{ readonly nodes: Node[]; readonly rooms: Objects<Room>[] }> {
  const transport = memory();
  const registers = memoryRegisters();
  const nodes: Node[] = [];
  const rooms: Objects<Room>[] = [];
  for (const id of ["a", "b", "c", "caller"]) {
    const node = stack.use(
      createNode({ cluster: "test", id, transport, codec, logger: new Log() }),
    );
    await node.listen(`memory://${id}`);
    if (nodes.length > 0) await node.join(...nodes.flatMap((n) => n.addresses));
    const storage = id === "caller" ? {} : { storage: memoryStorage() };
    const options = { registers, copies: 3, ...storage };
    rooms.push(node.use("rooms", objects(Room, options)));
    nodes.push(node);
  }
  await Promise.all(rooms.map(({ ready }) => ready));
  await eventually(() => nodes.every(({ members }) => members.size === 3));
  return { nodes, rooms };
}

for (const codec of [msgpackr(), json()]) {
  Deno.test(`objects() has one room for all nodes, with ${codec.name}`, async () => {
    await using stack = new AsyncDisposableStack();
    const { rooms } = await start(stack, codec);
    const seen: unknown[][] = rooms.map(() => []);
    for (const [i, all] of rooms.entries()) {
      stack.use(all.watch("lobby", {
        start: (count) => seen[i]?.push(count),
        event: (line) => seen[i]?.push(line),
      }));
    }
    await eventually(() => seen.every(({ length }) => length === 1));
    const said = rooms.map(async (all, i) => {
      assertEquals(await all.get("lobby").say(`${i}`), `${i}`);
    });
    await Promise.all(said);
    const lines = await rooms[3]?.get("lobby").lines() ?? [];
    assertEquals(lines.toSorted(), ["0", "1", "2", "3"]);
    await eventually(() => seen.every(({ length }) => length === 5));
    for (const events of seen) assertEquals(events, [0, ...lines]);
    for (const all of rooms) {
      const error = await assertRejects(() => all.get("lobby").fail(), Error);
      assertEquals([error.name, error.message], ["RangeError", "no"]);
    }
    assertEquals(await Array.fromAsync(rooms[3]?.keys() ?? []), ["lobby"]);
  });
}

for (const codec of [msgpackr(), json()]) {
  Deno.test(`the largest arguments, rows and results fit in a message, with ${codec.name}`, async () => {
    await using stack = new AsyncDisposableStack();
    const { rooms } = await start(stack, codec);
    const say = async (length: number) =>
      await rooms[3]?.get("lobby").say("x".repeat(length));
    const { message } = await assertRejects(() => say(2_000_000), RangeError);
    const limit = Number(/the limit is (\d+)/.exec(message)?.[1]);
    // The rest is the name of the row.
    assertEquals((await say(limit - 100))?.length, limit - 100);
  });
}

Deno.test("the stack of a failed call has the line of the application that awaits it", async () => {
  await using stack = new AsyncDisposableStack();
  const { rooms } = await start(stack, msgpackr());
  for (const all of rooms) {
    const calls = {
      fail: () => all.get("lobby").fail(),
      never: () => all.get("lobby", { timeout: 50 }).never(),
    };
    for (const call of Object.values(calls)) {
      const program = async (): Promise<unknown> => await call();
      const { stack = "" } = await assertRejects(program, Error);
      assertMatch(stack, / at (?:async )?program .*nodes_test/);
    }
  }
});

Deno.test("objects() carries keys and changes that are longer than a message", async () => {
  await using stack = new AsyncDisposableStack();
  const { nodes, rooms } = await start(stack, msgpackr());
  const line = "x".repeat(100_000);
  await rooms[3]?.get("lobby").say(line, 30);
  await assertRejects(
    async () => await rooms[3]?.get("lobby").say("x".repeat(2_000_000)),
    RangeError,
    "its arguments take 2000006 bytes, and the limit is",
  );
  await assertRejects(
    async () => await rooms[3]?.get("lobby").lines(),
    Error,
    "Cannot return the result of lines() of Room",
  );
  // Each host in turn hands its objects over.
  await nodes[0]?.close();
  assertEquals(await rooms[3]?.get("lobby").say("last"), "last");
});

Deno.test("objects() begins on one server, and later has replicas on three", async () => {
  await using stack = new AsyncDisposableStack();
  const transport = memory();
  const start = async (
    id: string,
    ...voters: readonly string[]
  ): Promise<[Node, Objects<Room>]> => {
    const node = stack.use(
      createNode({ cluster: "test", id, transport, logger: new Log() }),
    );
    await node.listen(`memory://${id}`);
    await node.join("memory://a", "memory://b", "memory://c");
    const options = { voters, storage: memoryStorage() };
    const times = { partitions: 8, calm: 100 };
    return [node, node.use("rooms", internalObjects(Room, options, times))];
  };
  const [first, alone] = await start("a", "a");
  for (let i = 0; i < 20; i++) await alone.get(`${i}`).say("hello");
  const [, second] = await start("b", "a", "b", "c");
  await second.get("0").say("hello");
  await new Promise((resolve) => setTimeout(resolve, 500));
  assertEquals(second.counters.ownedPartitions, 0);
  const [, third] = await start("c", "a", "b", "c");
  await Promise.all([second.ready, third.ready]);
  await first.close();
  for (let i = 1; i < 20; i++) {
    assertEquals(await third.get(`${i}`).lines(), ["hello"]);
  }
});

for (const acceptLoss of [false, true]) {
  Deno.test(`keys ${acceptLoss ? "go on" : "wait"} if a majority of their disks are lost`, async () => {
    await using stack = new AsyncDisposableStack();
    const transport = memory();
    const registers = memoryRegisters();
    const start = async (id: string): Promise<[Node, Objects<Room>]> => {
      const node = createNode({
        cluster: "test",
        id,
        transport,
        logger: new Log(),
      });
      await node.listen(`memory://${id}`);
      await node.join("memory://a", "memory://b", "memory://c");
      const options = { registers, copies: 3, acceptLoss };
      const storage = memoryStorage();
      const rooms = node.use("rooms", objects(Room, { ...options, storage }));
      return [node, rooms];
    };
    const [[a, rooms], [b], [c]] = await Promise.all([
      start("a"),
      start("b"),
      start("c"),
    ]);
    await rooms.get("lobby").say("hello");
    await Promise.all([a.close(), b.close()]);
    const [[again, left], [other]] = await Promise.all([
      start("a"),
      start("b"),
    ]);
    for (const node of [c, again, other]) stack.use(node);
    const lines = left.get("lobby", { timeout: 5_000 }).lines();
    if (acceptLoss) assertEquals(await lines, ["hello"]);
    else await assertRejects(() => lines, TimeoutError);
  });
}

Deno.test("a node that drains waits for its calls that run", async () => {
  await using stack = new AsyncDisposableStack();
  const { nodes, rooms } = await start(stack, msgpackr());
  for (const i of [3, 0]) {
    const calls = ["k1", "k2", "k3", "k4"].map((key) =>
      rooms[i]?.get(key).slow()
    );
    assert(await nodes[i]?.drain({ timeout: 5_000 }));
    assertEquals(new Set(await Promise.all(calls)), new Set(["done"]));
  }
});

Deno.test("if two nodes began alone with objects of the same name, the younger one refuses calls", async () => {
  await using stack = new AsyncDisposableStack();
  const transport = memory();
  const kept = new Map<string, Storage>();
  async function start(id: string, voters: readonly string[]) {
    const log = new Log();
    const node = createNode({ cluster: "test", id, transport, logger: log });
    stack.use(node);
    await node.listen(`memory://${id}`);
    const storage = kept.get(id) ?? memoryStorage();
    kept.set(id, storage);
    return {
      node,
      log,
      rooms: node.use("rooms", objects(Room, { voters, storage })),
    };
  }
  const old = await start("b", ["b"]);
  await old.rooms.get("lobby").say("old");
  const young = await start("a", ["a"]);
  await young.rooms.get("lobby").say("young");
  await young.node.join("memory://b");
  const logs = [old.log, young.log];
  await eventually(() => logs.every((log) => log.of("error").length > 0));
  const error = await assertRejects(
    () => young.rooms.get("lobby").say("lost"),
    ObjectError,
    "keep the storage of the side whose data counts",
  );
  assertEquals(error.reason, "conflict");
  assertEquals(await old.rooms.get("lobby").lines(), ["old"]);

  // The data of the younger one counts.
  for (const { node } of [old, young]) await node.close();
  kept.delete("b");
  const all = [await start("a", ["a"]), await start("b", ["a"])];
  await all[1]?.node.join("memory://a");
  for (const { rooms } of all) {
    assertEquals(await rooms.get("lobby").lines(), ["young"]);
  }
});
