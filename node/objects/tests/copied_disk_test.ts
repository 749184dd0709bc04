/** Servers whose disks were copied, or have moved to a server with another id. */
import { assert, assertEquals } from "@std/assert";
import { pass, passFor, START } from "../../tests/_support.ts";
import {
  incarnationsFrom,
  virtualWorld,
  type World,
} from "../../tests/_world.ts";
import { coordination } from "../../coordination/mod.ts";
import type {
  Storage,
  StoredIdentity,
  StoredTable,
} from "../../storage/types.ts";
import { unpack, type Wire } from "../../wire/carried_bytes.ts";
import { decodeTable } from "../wire/object_table.ts";
import { KeyedObject, objects } from "../mod.ts";
import { nodeOf, withRenamed } from "../placement/table.ts";

const VOTERS = ["n0", "n1", "n2"];

class Room extends KeyedObject {}

/** A disk that can be copied while it is in use. */
class Disk implements Storage {
  readonly #tables = new Map<string, Map<string, Uint8Array>>();

  open({ name }: StoredIdentity): Promise<StoredTable> {
    const rows = this.#tables.get(name) ?? new Map<string, Uint8Array>();
    this.#tables.set(name, rows);
    return Promise.resolve({
      async *read() {
        yield await Promise.resolve(
          [...rows].map(([key, value]) => ({ key, value })),
        );
      },
      commit(changes) {
        for (const { key, value } of changes) {
          if (value === null) rows.delete(key);
          else rows.set(key, value.slice());
        }
        return Promise.resolve();
      },
      close: () => Promise.resolve(),
    });
  }

  copy(): Disk {
    const copy = new Disk();
    for (const [name, rows] of this.#tables) {
      copy.#tables.set(name, new Map(rows));
    }
    return copy;
  }
}

let runs = 0;

async function start(
  world: World,
  id: string,
  storage: Storage,
  acceptLoss = false,
) {
  const { clock } = world;
  const incarnations = incarnationsFrom(START + 1_000 * ++runs);
  const { node, log } = world.add(id, { incarnations });
  await passFor(clock, node.listen(`memory://${id}`));
  await passFor(clock, node.join(...VOTERS.map((id) => `memory://${id}`)));
  const isVoter = VOTERS.includes(id);
  const one = node.use(
    "one",
    coordination({ voters: VOTERS, ...isVoter ? { storage } : {} }),
  );
  const options = { coordination: one, copies: 3, storage, acceptLoss };
  const rooms = node.use("rooms", objects(Room, options));
  /** Returns the nodes that count as hosts. */
  const hosts = async (): Promise<string[]> => {
    const { value } = await passFor(clock, one.get<Wire>("objects/rooms"));
    assert(value !== undefined);
    return decodeTable(unpack(value)).hosts.map(nodeOf).sort();
  };
  return { node, log, rooms, hosts };
}

/** Starts the voters, the first one with a disk. */
async function startVoters(world: World, disk: Disk) {
  const disks = [disk, new Disk(), new Disk()];
  const servers = [];
  for (const [i, id] of VOTERS.entries()) {
    servers.push(await start(world, id, disks[i] ?? disk));
  }
  for (const { rooms } of servers) await passFor(world.clock, rooms.ready);
  const [first, second] = servers;
  assert(first && second);
  return { first, second };
}

Deno.test("a server with a copy of the disk of another one takes no part, also when that one is away", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const disk = new Disk();
  const { first, second } = await startVoters(world, disk);
  const copy = disk.copy();
  let server = await start(world, "n3", copy);
  await pass(clock, 2_000);
  const why = 'copy of that of node "n0"';
  assert(server.log.of("error").some((line) => line.includes(why)));
  assertEquals(await second.hosts(), VOTERS);

  await passFor(clock, first.node.close());
  await passFor(clock, server.node.close());
  server = await start(world, "n3", copy);
  await pass(clock, 2_000);
  assert(server.log.of("error").some((line) => line.includes(why)));
  assertEquals(await second.hosts(), VOTERS);

  await passFor(clock, server.node.close());
  server = await start(world, "n3", copy, true);
  await pass(clock, 2_000);
  assertEquals(server.log.of("error"), []);
  assertEquals(await second.hosts(), ["n1", "n2", "n3"]);
});

Deno.test("a server with the disk of one that has stopped takes its place", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const disk = new Disk();
  const { first, second } = await startVoters(world, disk);
  await passFor(clock, first.node.close());
  const { rooms } = await start(world, "n3", disk);
  await passFor(clock, rooms.ready);
  assertEquals(await second.hosts(), ["n1", "n2", "n3"]);
});

Deno.test("a host that was in the table with two names counts once", () => {
  const hosts = ["n0#1", "n1#2", "n3#1"];
  const entry = { owner: "n0#1", epoch: 4, copies: hosts, next: null };
  const table = { id: "t", number: 7, copies: 3, hosts };
  const partitions = [{ ...entry, last: "" }];
  const renamed = withRenamed({ ...table, partitions }, "n0#1", "n3#1");
  const left = ["n3#1", "n1#2"];
  assertEquals([renamed.hosts, renamed.partitions[0]?.copies], [left, left]);
});
