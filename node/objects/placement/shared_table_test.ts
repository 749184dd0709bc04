/** The table of objects in a coordination that the application also uses for other things. */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { memory } from "@devts/transport/memory";
import { passFor, passUntil } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import type { Scope } from "../../behaviours/scope.ts";
import {
  coordination,
  CoordinationError,
  memoryRegisters,
} from "../../coordination/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { Exchange, type ExchangeEvents } from "../peers/exchange.ts";
import { KeyedObject, objects } from "../mod.ts";
import { encodeTable } from "../wire/object_table.ts";
import { SharedTable } from "./shared_table.ts";

const IDS = ["n0", "n1", "n2"];
const EMPTY = { id: "t", number: 0, copies: 1, hosts: [], partitions: [] };

class Note extends KeyedObject {
  read(): string {
    return this.key;
  }
}

Deno.test("a server with an empty disk gets its replicas while the values of the application fill the coordination", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const start = async (id: string) => {
    const { node, log } = world.add(id, { transport: memory(world.network) });
    await passFor(clock, node.listen(`memory://${id}`));
    await passFor(clock, node.join(...IDS.map((id) => `memory://${id}`)));
    const storage = memoryStorage();
    const one = node.use("one", coordination({ voters: IDS, storage }));
    const options = { coordination: one, storage };
    const notes = node.use("notes", objects(Note, options));
    return { node, log, one, notes };
  };
  const servers = [];
  for (const id of IDS) servers.push(await start(id));
  await passFor(clock, Promise.all(servers.map(({ notes }) => notes.ready)));
  const [first, , last] = servers;
  for (const length of [16_000, 1_000, 10]) {
    const fill = async (): Promise<never> => {
      for (let i = 0;; i++) {
        await first?.one.set(`${length}/${i}`, "x".repeat(length));
      }
    };
    const filled = passFor(clock, fill());
    await assertRejects(() => filled, CoordinationError, "no room");
  }
  if (last) await passFor(clock, last.node.close());
  for (let key = 0; key < 20; key++) {
    const read = first?.notes.get(`${key}`).read();
    assertEquals(await passFor(clock, Promise.resolve(read)), `${key}`);
  }
  // Its disk is empty now.
  const { node, notes, one, log } = await start("n2");
  await passFor(clock, notes.ready);
  assertEquals(log.of("warn").filter((text) => text.includes("no room")), []);
  const options = { coordination: one, storage: memoryStorage() };
  node.use("more", objects(Note, options));
  await passUntil(clock, () => log.of("warn").length > 0);
  assertStringIncludes(log.of("warn")[0] ?? "", "there is no room");
});

/** Starts a node with a table, and returns a function that sets its hosts. */
function startTable(world: World) {
  const { node } = world.add("n0");
  const one = node.use("one", coordination({ registers: memoryRegisters() }));
  const table = node.use("notes", (scope: Scope<ExchangeEvents>) => {
    const exchange = new Exchange(scope);
    return new SharedTable({ scope, exchange, coordination: one });
  });
  const setHosts = (...hosts: readonly string[]): Promise<boolean> =>
    passFor(world.clock, table.change(() => ({ ...EMPTY, hosts })));
  return { one, table, setHosts };
}

Deno.test("a node follows the table of voters that have lost the last changes", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { one, table, setHosts } = startTable(world);
  await setHosts("kept#1");
  const { value } = await passFor(clock, one.get("objects/notes"));
  await setHosts("lost#1");
  await setHosts("lost#2");
  await passFor(clock, one.set("objects/notes", value));
  await passFor(clock, table.read());
  await passUntil(clock, () => table.number > 3);
  assertEquals(table.current?.hosts, ["kept#1"]);
});

Deno.test("a node follows the voters if their table has the same number as its own, and differs", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { one, table, setHosts } = startTable(world);
  await setHosts("lost#1");
  const other = { ...EMPTY, number: table.number, hosts: ["other#1"] };
  await passFor(clock, one.set("objects/notes", encodeTable(other)));
  await passFor(clock, table.read());
  await passUntil(clock, () => table.number > other.number);
  assertEquals(table.current?.hosts, other.hosts);
});
