/** Guests with a right to all names. They call and watch, and never own, store, vote or change the table. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { RouterFactory } from "@devts/routing";
import { hopRouter } from "@devts/routing/hop";
import { peerRouter } from "@devts/routing/peer";
import { wrapTransport } from "@devts/transport";
import { coordination, CoordinationError } from "../../coordination/mod.ts";
import {
  decodeCommandAnswer,
  decodeHelloAnswer,
  decodeVoteAnswer,
  encodeCommand,
  encodeHello,
  encodeVote,
} from "../../coordination/wire/voter_messages.ts";
import { map, WriteError } from "../../state/mod.ts";
import { memoryStorage } from "../../storage/mod.ts";
import { GUEST, protocolWithGuest } from "../../tests/_guests.ts";
import { pass, passFor, passUntil } from "../../tests/_support.ts";
import { virtualWorld, type World } from "../../tests/_world.ts";
import { Writer } from "../../wire/bytes.ts";
import { unpack } from "../../wire/carried_bytes.ts";
import { KeyedObject } from "../mod.ts";
import { internalObjects } from "../objects.ts";
import { TABLE, writeMessage } from "../wire/object_messages.ts";
import { decodeTable, writeTable } from "../wire/object_table.ts";
import { SEAL, writeQuestion } from "../wire/replica_messages.ts";
import { diskOf, nodeOf } from "../placement/table.ts";

const VOTERS = ["ada", "bob", "cyd"];
const KEYS = Array.from({ length: 12 }, (_, n) => `room ${n}`);
const TIMES = { partitions: 8, calm: 500 };
const ROUTERS = { peerRouter, hopRouter };

/** Returns a class whose method says whose code has run. */
function roomOf(author: string) {
  return class Room extends KeyedObject<string> {
    author(): string {
      this.emit(author);
      return author;
    }
  };
}

/** Starts three servers and a guest. With relays, the guest has a link to the first server only. */
async function setUp(world: World, router: () => RouterFactory) {
  const { clock } = world;
  const protocol = protocolWithGuest({ emit: [">"], handle: [">"] });
  const servers = VOTERS.map((id) =>
    world.add(id, { protocol, router: router() }).node
  );
  for (const node of servers) {
    await passFor(clock, node.listen(`memory://${node.id}`));
    await passFor(clock, node.join("memory://ada"));
  }
  const own = world.parts(GUEST).transport;
  const { node: guest, log } = world.add(GUEST, {
    router: router(),
    transport: wrapTransport(own, {
      connect: (address, options) =>
        router === hopRouter && address !== "memory://ada"
          ? Promise.reject(new Error("no route to host"))
          : own.connect(address, options),
    }),
  });
  await passFor(clock, guest.join("memory://ada"));
  await passUntil(clock, () => guest.members.size === 3);
  return { servers, guest, log };
}

for (const [name, router] of Object.entries(ROUTERS)) {
  Deno.test(`a guest with a storage calls and watches objects, and owns none, over ${name}()`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const { servers, guest, log } = await setUp(world, router);
    const all = [...servers, guest].map((node) => {
      const Room = roomOf(node === guest ? "guest" : "server");
      const options = { voters: VOTERS, storage: memoryStorage() };
      return node.use("rooms", internalObjects(Room, options, TIMES));
    });
    await passFor(clock, Promise.all(all.map(({ ready }) => ready)));
    const events: string[] = [];
    all.at(-1)?.watch("room 0", {
      start() {},
      event: (text) => void events.push(text),
    });
    await pass(clock, 5_000);
    for (const rooms of all) {
      const calls = KEYS.map((key) => rooms.get(key).author());
      const authors = await passFor(clock, Promise.all(calls));
      assertEquals(new Set(authors), new Set(["server"]));
    }
    await passUntil(clock, () => events.length === all.length);
    assertMatch(log.of("warn").join(), /is a guest, so it only calls/);
  });

  Deno.test(`a guest cannot announce a table, fence an owner or take part in votes, over ${name}()`, async () => {
    await using world = virtualWorld();
    const { clock } = world;
    const { servers, guest } = await setUp(world, router);
    const all = [...servers, guest].map((node) => {
      const stored = node === guest ? {} : { storage: memoryStorage() };
      const one = node.use("one", coordination({ voters: VOTERS, ...stored }));
      const options = { coordination: one, ...stored };
      const Room = roomOf("server");
      const rooms = node.use("rooms", internalObjects(Room, options, TIMES));
      return { one, rooms };
    });
    await passFor(clock, Promise.all(all.map(({ rooms }) => rooms.ready)));
    await pass(clock, 5_000);
    const { one } = all[3] ?? {};
    assert(one);
    await passFor(clock, one.set("colour", "red"));
    const { reason } = await assertRejects(
      () => passFor(clock, one.delete("objects/rooms")),
      CoordinationError,
    );
    assertEquals(reason, "forbidden");

    const ask = async (event: string, bytes: Uint8Array): Promise<Uint8Array> =>
      unpack(await passFor(clock, guest.request("cyd", event, bytes)));
    const hello = await ask("one/hello", encodeHello({ isFounder: false }));
    const { configuration } = decodeHelloAnswer(hello);
    assert(configuration);
    const uid = configuration.members[2]?.uid ?? "";
    const ballot = 2 ** 52;
    const vote = encodeVote({
      kind: "prepare",
      uid,
      configuration,
      ballot,
      state: null,
    });
    assertEquals(decodeVoteAnswer(await ask("one/vote", vote)).kind, "none");
    const member = { id: "bob", uid: "forged" };
    const replace = encodeCommand({ kind: "replace", member }, 0, 1_000);
    const { answer } = decodeCommandAnswer(await ask("one/order", replace));
    assertEquals(answer.kind, "forbidden");

    const { value } = await passFor(clock, one.get("objects/rooms"));
    const table = decodeTable(unpack(value));
    const lost = all.map(({ rooms }) => rooms.counters.lost);
    const partitions = table.partitions.map((entry) => ({
      ...entry,
      owner: `${GUEST}#1`,
    }));
    const forged = { ...table, number: table.number + 9, partitions };
    for (const host of table.hosts) {
      const writer = new Writer(512);
      writeMessage(writer, TABLE, 0, (to) => writeTable(to, forged));
      const term = { partition: 0, epoch: 99, table: table.number };
      writeMessage(
        writer,
        SEAL.kind,
        1,
        (to) => writeQuestion(to, diskOf(host), term, SEAL, [true]),
      );
      await passFor(clock, guest.send(nodeOf(host), "rooms/m", writer.view()));
    }
    await pass(clock, 3_000);
    assertEquals(all.map(({ rooms }) => rooms.counters.lost), lost);
  });
}

Deno.test("a guest does not count as a replica of a map", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { servers: [ada], guest } = await setUp(world, peerRouter);
  assert(ada);
  const prices = ada.use("prices", map<number>({ replicas: 3 }));
  const seen = guest.use("prices", map<number>());
  await pass(clock, 2_000);
  const options = { durability: "quorum", timeout: 2_000 } as const;
  await assertRejects(
    () => passFor(clock, prices.set("tea", 3, options)),
    WriteError,
  );
  assertEquals(seen.get("tea"), 3);
});

Deno.test("a guest that calls a method which the servers lack logs the cause at once", async () => {
  await using world = virtualWorld();
  const { clock } = world;
  const { servers, guest, log } = await setUp(world, peerRouter);
  for (const node of servers) {
    const options = { voters: VOTERS, storage: memoryStorage() };
    node.use("rooms", internalObjects(roomOf("server"), options, TIMES));
  }
  class NewRoom extends roomOf("guest") {
    added(): void {}
  }
  const rooms = guest.use(
    "rooms",
    internalObjects(NewRoom, { voters: VOTERS }, TIMES),
  );
  await passFor(clock, rooms.ready);
  await pass(clock, 5_000);
  const call = () => rooms.get("lobby", { timeout: 3_000 }).added();
  const failed = assertRejects(call, Error, "no such method");
  await pass(clock, 500);
  assertMatch(log.of("warn").join(), /added\(\).*has no such method/);
  await passFor(clock, failed);
});
