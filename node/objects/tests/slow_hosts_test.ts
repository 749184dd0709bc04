/** Hosts of objects that are slow for moments, or do not reach each other, in virtual time. */
import { assert, assertEquals, assertMatch, fail } from "@std/assert";
import { pause } from "@devts/routing/clock";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { Log } from "../../tests/_support.ts";
import { memoryRegisters } from "../../coordination/mod.ts";
import { Node } from "../../node.ts";
import { memoryStorage, type Storage } from "../../storage/mod.ts";
import { simulatedParts } from "../../testing.ts";
import { KeyedObject, type Objects, objects } from "../mod.ts";

const HOSTS = ["a", "b", "c"];

/** Lets `readLater` return. */
let released = Promise.withResolvers<void>();

class Note extends KeyedObject {
  read(): string {
    return this.key;
  }
  async readLater(): Promise<string> {
    await released.promise;
    return this.key;
  }
}

/** Lets nodes call keys of the others for a time. Resolves to the number of partitions that were taken. */
async function taken(
  network: VirtualNetwork,
  notes: ReadonlyMap<string, Objects<Note>>,
  time: number,
): Promise<number> {
  const lost = (): number =>
    [...notes.values()].reduce((sum, { counters }) => sum + counters.lost, 0);
  const before = lost();
  for (let passed = 0; passed < time; passed += 100) {
    for (const one of notes.values()) {
      for (let key = 0; key < 6; key++) {
        one.get(`${key}`, { timeout: 1_000 }).read().catch(() => {});
      }
    }
    await network.clock.pass(100);
  }
  return lost() - before;
}

async function start(): Promise<{
  readonly network: VirtualNetwork;
  readonly notes: ReadonlyMap<string, Objects<Note>>;
}> {
  const network = new VirtualNetwork({ seed: 1, latency: 2 });
  const registers = memoryRegisters();
  const notes = new Map<string, Objects<Note>>();
  const start = async (machine: VirtualMachine): Promise<void> => {
    const node = new Node(simulatedParts(machine));
    await node.listen(`virtual://${machine.id}`);
    await node.join(...HOSTS.map((id) => `virtual://${id}`));
    const options = { registers, copies: 3, storage: memoryStorage() };
    notes.set(machine.id, node.use("notes", objects(Note, options)));
  };
  for (const id of HOSTS) network.machine(id, { start });
  await network.clock.passUntil(() => notes.size === HOSTS.length);
  for (const one of notes.values()) await network.clock.settle(one.ready);
  await network.clock.pass(5_000);
  return { network, notes };
}

Deno.test("a node that is slow again and again soon keeps its keys", async () => {
  const { network, notes } = await start();
  const late = [];
  for (let i = 0; i < 4; i++) {
    network.machines[0]?.stall(2_000);
    late.push(await taken(network, notes, 8_000));
  }
  assert(Number(late[0]) > 0);
  assertEquals(late.slice(2), [0, 0]);
});

Deno.test("two nodes that only a third one reaches do not take keys from each other again and again", async () => {
  const { network, notes } = await start();
  network.cut("a", "b");
  assert(await taken(network, notes, 10_000) > 0);
  assertEquals(await taken(network, notes, 10_000), 0);
});

Deno.test("a node that was killed and restarts is not slow, so others soon get the keys of one that hangs", async () => {
  const { network, notes } = await start();
  const [a, , c] = network.machines;
  for (let i = 0; i < 4; i++) {
    a?.stall(3_000);
    await taken(network, notes, 800);
    a?.crash();
    await taken(network, notes, 200);
    a?.restart();
    await taken(network, notes, 8_000);
  }
  c?.stall(20_000);
  const { clock } = network;
  const begin = clock.now();
  const calls = Array.from(
    { length: 40 },
    (_, key) => notes.get("b")?.get(`${key}`).read(),
  );
  await clock.settle(Promise.all(calls));
  assert(clock.now() - begin < 2_500);
});

for (const [what, time] of Object.entries({ calls: 1, replies: 3 })) {
  Deno.test(`${what} that are lost with a link are sent again`, async () => {
    const { network, notes } = await start();
    const { clock } = network;
    const keys = Array.from({ length: 20 }, (_, key) => `${key}`);
    const read = (): Promise<unknown> =>
      Promise.all(keys.map((key) => notes.get("b")?.get(key).read()));
    await clock.settle(read());
    const begin = clock.now();
    const calls = read();
    await clock.pass(time);
    network.cut("a", "b", "links");
    network.heal("a", "b");
    await clock.settle(calls);
    assert(clock.now() - begin < 2_500);
  });
}

Deno.test("replies that are due while there is no route to the caller reach it later", async () => {
  const { network, notes } = await start();
  const { clock } = network;
  released = Promise.withResolvers();
  const calls = Array.from(
    { length: 20 },
    (_, key) => notes.get("b")?.get(`${key}`).readLater(),
  );
  await clock.pass(100);
  network.cut("a", "b", "links");
  released.resolve();
  await clock.pass(100);
  network.heal("a", "b");
  const begin = clock.now();
  await clock.settle(Promise.all(calls));
  assert(clock.now() - begin < 2_500);
});

Deno.test("a first start without enough servers is a warning that names them", async () => {
  const network = new VirtualNetwork({ seed: 1 });
  const log = new Log();
  network.machine("a", {
    start: async (machine) => {
      const node = new Node({ ...simulatedParts(machine), logger: log });
      await node.listen("virtual://a");
      const registers = memoryRegisters();
      const options = { registers, copies: 3, storage: memoryStorage() };
      node.use("notes", objects(Note, options));
    },
  });
  await network.clock.pass(9_000);
  assertEquals(log.of("warn"), []);
  await network.clock.pass(2_000);
  assertMatch(log.of("warn").join(), /needs 3 servers .* there are only "a"/);
});

Deno.test("a host whose storage opens after the table has come knows at once which others are there", async () => {
  const network = new VirtualNetwork({ seed: 1, latency: 2 });
  const { clock } = network;
  const registers = memoryRegisters();
  const disks = new Map(HOSTS.map((id) => [id, memoryStorage()]));
  const nodes = new Map<string, Node>();
  const notes = new Map<string, Objects<Note>>();
  const start = async (machine: VirtualMachine): Promise<void> => {
    const { id } = machine;
    const node = new Node(simulatedParts(machine));
    await node.listen(`virtual://${id}`);
    await node.join(...HOSTS.map((id) => `virtual://${id}`));
    const storage: Storage = {
      async open(identity) {
        await pause(machine.clock, 3_000, new AbortController().signal);
        return await disks.get(id)?.open(identity) ?? fail();
      },
    };
    const options = { registers, copies: 3, storage };
    nodes.set(id, node);
    notes.set(id, node.use("notes", objects(Note, options)));
  };
  for (const id of HOSTS) network.machine(id, { start });
  await clock.passUntil(() => notes.size === HOSTS.length);
  for (const one of notes.values()) await clock.settle(one.ready);
  await clock.pass(10_000);
  await clock.settle(nodes.get("c")?.close() ?? fail());
  network.machines[2]?.crash();
  notes.delete("c");
  await clock.pass(10_000);
  network.machines[2]?.restart();
  await clock.passUntil(() => notes.has("c"));
  await clock.settle(notes.get("c")?.ready ?? fail());
  await clock.pass(200);
  assertEquals(notes.get("c")?.counters.partitionsWithoutOwner, 0);
});
