/** The commits and messages that calls cost on three servers, in virtual time. */
import { assert, assertEquals, assertLess, fail } from "@std/assert";
import { memoryRegisters } from "../../coordination/mod.ts";
import { memoryStorage, type Storage } from "../../storage/mod.ts";
import { withRandomReads } from "../../storage/random_reads.ts";
import { pass, passFor } from "../../tests/_support.ts";
import { virtualWorld } from "../../tests/_world.ts";
import { KeyedObject, type Objects, objects } from "../mod.ts";

class Count extends KeyedObject {
  add(): void {
    this.store.set("sum", (this.store.get<number>("sum") ?? 0) + 1);
  }
}

/** Sums over all servers. */
interface Costs {
  commits: number;
  /** Messages between owners and replicas. */
  messages: number;
}

/** Returns a storage that counts its commits. As any but `memoryStorage()`, it gets a journal. */
function countingStorage(costs: Costs): Storage {
  return {
    async open(identity) {
      const table = await withRandomReads(await memoryStorage().open(identity));
      return {
        read: () => fail(),
        get: (keys) => table.get(keys),
        list: (...range) => table.list(...range),
        close: () => table.close(),
        commit(rows) {
          costs.commits++;
          return table.commit(rows);
        },
      };
    },
  };
}

/** Returns the costs for each of some writes to new keys, with a pause in ms after each. */
async function costsOfWrites(writes: number, pause: number): Promise<Costs> {
  await using world = virtualWorld();
  const { clock } = world;
  const costs: Costs = { commits: 0, messages: 0 };
  const registers = memoryRegisters();
  const servers: Objects<Count>[] = [];
  for (const id of ["a", "b", "c"]) {
    const { node } = world.add(id);
    await passFor(clock, node.listen(`memory://${id}`));
    if (id !== "a") await passFor(clock, node.join("memory://a"));
    node.on("counts/m", () => void costs.messages++);
    const storage = countingStorage(costs);
    servers.push(
      node.use("counts", objects(Count, { registers, storage, copies: 3 })),
    );
  }
  await passFor(clock, Promise.all(servers.map(({ ready }) => ready)));
  await pass(clock, 80_000);
  costs.commits = costs.messages = 0;
  const [first] = servers;
  assert(first);
  for (let n = 0; n < writes; n++) {
    await passFor(clock, first.get(`key ${n}`).add());
    await pass(clock, pause);
  }
  await pass(clock, 15_000);
  return { commits: costs.commits / writes, messages: costs.messages / writes };
}

Deno.test("a write a second costs one commit on each replica", async () => {
  const { commits } = await costsOfWrites(100, 1_000);
  // Each replica also makes a checkpoint once a minute.
  assertEquals(commits.toFixed(1), "3.0");
});

Deno.test("50 writes a second to new keys need no round for heads, and few for leases", async () => {
  const { messages } = await costsOfWrites(200, 20);
  // Two replicas get the write, and acknowledge it.
  assertLess(messages, 5);
});
