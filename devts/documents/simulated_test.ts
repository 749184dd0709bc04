/** Documents through outages, deletion and long editing, in virtual time. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { applyUpdate, type Doc, encodeStateAsUpdate } from "yjs";
import { Peer, Servers, updatesOf } from "./_servers.ts";
import { DocumentLog } from "./log.ts";
import { partsOf } from "./parts.ts";

const insert = (text: string, at = 0) => (doc: Doc): void =>
  doc.getText("text").insert(at, text);

Deno.test("the edit of a client that leaves before the document has loaded is stored", async () => {
  const servers = new Servers();
  await servers.add(3);
  const ada = new Peer(servers.at(0), "notes");
  ada.text.insert(0, "hello");
  ada.close();
  await servers.clock.pass(60_000);
  await servers.add(3);
  await servers.add(3);
  await servers.clock.pass(10_000);
  assertEquals(await servers.text("notes"), "hello");
});

Deno.test("the edit of a client that leaves during an outage is stored afterwards", async () => {
  const servers = await Servers.start(3);
  const ada = new Peer(servers.at(0), "notes");
  await servers.clock.pass(1_000);
  for (const machine of servers.network.machines.slice(1)) {
    machine.stall(45_000);
  }
  ada.text.insert(0, "hello");
  ada.close();
  await servers.clock.pass(70_000);
  assertEquals(await servers.text("notes"), "hello");
});

Deno.test("drain() commits the edits that a server has received", async () => {
  const servers = await Servers.start(3);
  const ada = new Peer(servers.at(2), "notes");
  await servers.clock.pass(1_000);
  for (const letter of "abc") ada.text.insert(0, letter);
  assert(await servers.clock.settle(servers.nodes[2]!.drain()));
  assertEquals([await servers.text("notes"), ada.closeCode], ["cba", 1013]);
});

Deno.test("an edit that arrives before an earlier one from another server is stored", async () => {
  const servers = await Servers.start(2);
  const updates = updatesOf(insert("a"), insert("b", 1));
  for (const [i, content] of updates.toReversed().entries()) {
    new Peer(servers.at(i), "notes").say({ type: "update", content });
    await servers.clock.pass(2_500);
  }
  assertEquals(await servers.text("notes"), "ab");
});

Deno.test("a silent client is disconnected, and one that answers probes stays", async () => {
  const servers = await Servers.start(1);
  const [gone, idle] = [0, 1].map(() => new Peer(servers.at(0), "notes"));
  assert(gone && idle);
  gone.isSilent = true;
  await servers.clock.pass(200_000);
  assertEquals([gone.closeCode, idle.closeCode], [1013, undefined]);
  assertEquals(servers.at(0).counters.clients, 1);
});

Deno.test("a read-only client receives edits, and its own reach nobody", async () => {
  const servers = await Servers.start(1);
  const ada = new Peer(servers.at(0), "notes");
  const eve = new Peer(servers.at(0), "notes", { readOnly: true });
  eve.doc.getMap("early").set("sent", "with step 2");
  ada.text.insert(0, "hello");
  await servers.clock.pass(100);
  assertEquals(`${eve.text}`, "hello");
  eve.text.delete(0, 5);
  await servers.clock.pass(100);
  assertEquals(ada.doc.toJSON(), { text: "hello" });
  assertEquals(await servers.text("notes"), "hello");
});

Deno.test("edit() reaches the clients of all servers, and stores nothing if it throws", async () => {
  const servers = await Servers.start(2);
  const { clock } = servers;
  const ada = new Peer(servers.at(1), "notes");
  ada.text.insert(0, "hello");
  await clock.pass(100);
  const length = await clock.settle(
    servers.at(0).edit("notes", async (doc: Doc) => {
      insert(" wor", 5)(doc);
      await Promise.resolve();
      insert("ld", 9)(doc);
      return doc.getText("text").length;
    }),
  );
  const failing = servers.at(0).edit("notes", (doc: Doc) => {
    insert("lost")(doc);
    throw new Error("mine");
  });
  await assertRejects(() => clock.settle(failing), Error, "mine");
  await clock.pass(100);
  assertEquals([length, `${ada.text}`], [11, "hello world"]);
  assertEquals(await servers.text("notes"), "hello world");
});

Deno.test("delete() erases a document, also if a server with clients misses it", async () => {
  const servers = await Servers.start(3);
  const { clock } = servers;
  const peers = [0, 1, 2].map((i) => new Peer(servers.at(i), "notes"));
  peers[0]?.text.insert(0, "secret");
  await clock.pass(1_000);
  servers.network.machines[2]?.stall(20_000);
  peers[2]?.text.insert(0, "late ");
  await clock.pass(5_000);
  await clock.settle(servers.at(0).delete("notes"));
  await clock.pass(60_000);
  assertEquals(peers.map(({ closeCode }) => closeCode), [4410, 4410, 4410]);
  assertEquals(await clock.settle(Array.fromAsync(servers.at(0).names())), []);
  new Peer(servers.at(2), "notes").text.insert(0, "new");
  await clock.pass(1_000);
  assertEquals(await servers.text("notes"), "new");
});

Deno.test("a client that was offline brings no deleted document back, also after the name was reused", async () => {
  const servers = await Servers.start(2);
  const { clock } = servers;
  const ada = new Peer(servers.at(0), "notes");
  ada.text.insert(0, "secret");
  await clock.pass(1_000);
  ada.close();
  const copy = encodeStateAsUpdate(ada.doc);
  const reconnect = async (): Promise<number | undefined> => {
    const peer = new Peer(servers.at(1), "notes");
    applyUpdate(peer.doc, copy, peer);
    await clock.pass(1_000);
    return peer.closeCode;
  };
  await clock.settle(servers.at(0).delete("notes"));
  assertEquals([await reconnect(), await servers.text("notes")], [4410, ""]);
  new Peer(servers.at(1), "notes").text.insert(0, "new");
  await clock.pass(1_000);
  assertEquals([await reconnect(), await servers.text("notes")], [4410, "new"]);
  await clock.settle(servers.at(0).delete("notes"));
  assertEquals(await reconnect(), 4410);
  await clock.settle(
    servers.at(0).edit("notes", (doc: Doc) => applyUpdate(doc, copy)),
  );
  assertEquals(
    [await reconnect(), await servers.text("notes")],
    [undefined, "secret"],
  );
});

Deno.test("long updates of two servers do not mix", async () => {
  const servers = await Servers.start(1);
  const owner = (await servers.objects()).get("notes");
  const length = 700_000;
  await servers.clock.settle(
    Promise.all(
      ["x", "y"].flatMap((letter) =>
        updatesOf(insert(letter.repeat(length)))
          .map((update) => new DocumentLog(owner).append(update))
      ),
    ),
  );
  assertEquals((await servers.text("notes")).length, 2 * length);
});

Deno.test("deleted text leaves the storage, and keystrokes do not rewrite a large document", async () => {
  const servers = await Servers.start(1);
  const { clock } = servers;
  const owner = (await servers.objects()).get("notes");
  const length = 200_000;
  const updates = updatesOf(
    ...Array.from({ length: 20 }, () => [
      insert("x".repeat(length)),
      (doc: Doc) => doc.getText("text").delete(0, length),
    ]).flat(),
    insert("y".repeat(8 * length)),
    ...Array.from({ length: 1_100 }, () => insert("z")),
  );
  const store = (some: Uint8Array[]): Promise<unknown> =>
    clock.settle(Promise.all(
      some.flatMap(partsOf).map((part) => owner.update("test", part)),
    ));
  for (const update of updates.slice(0, 41)) await store([update]);
  const { last } = await clock.settle(owner.read(""));
  await store(updates.slice(41, 600));
  await store(updates.slice(600));
  assertEquals((await clock.settle(owner.read(""))).last, last);
  const log = await clock.settle(new DocumentLog(owner).readAll());
  assert(log.length < 200, `${log.length} updates are stored`);
  const size = log.reduce((sum, update) => sum + update.length, 0);
  assert(size < 9 * length, `${size} bytes are stored`);
  assertEquals((await servers.text("notes")).length, 8 * length + 1_100);
});
