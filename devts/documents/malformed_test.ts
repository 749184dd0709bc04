/** Nothing that a client sends harms the document, other clients or the server. */
import { assert, assertEquals, fail } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import * as Y from "yjs";
import {
  ARE_USUAL_SEEDS,
  testSeedLoop,
  testSeeds,
} from "../../tests/harness/seeds.ts";
import { Peer, Servers, updatesOf } from "./_servers.ts";
import { DocumentLog } from "./log.ts";
import { encodeMessage } from "./messages.ts";
import { encodePresence, MAX_PER_SOCKET } from "./presence.ts";

/** Item 1 of client 9 refers to its item 5, which does not exist. Item 0 makes Yjs try it. */
const POISON = [
  [1, 1, 9, 1, 132, 9, 5, 1, 120, 0],
  [1, 1, 9, 0, 4, 1, 1, 117, 1, 97, 0],
].map((bytes) => new Uint8Array(bytes));

Deno.test("a document opens whose stored updates make Yjs throw", async () => {
  const servers = await Servers.start(1);
  const log = new DocumentLog((await servers.objects()).get("notes"));
  const work = updatesOf((doc) => doc.getText("text").insert(0, "work"));
  // As in a snapshot of 0.3.0, which includes pending items.
  const snapshot = Y.mergeUpdates([...work, ...POISON.slice(0, 1)]);
  for (const update of [snapshot, ...POISON.slice(1)]) {
    await servers.clock.settle(log.append(update));
  }
  const ada = new Peer(servers.at(0), "notes");
  await servers.clock.pass(15_000);
  assertEquals([`${ada.text}`, ada.closeCode], ["work", undefined]);
});

Deno.test("a client is refused for poison, deep nesting or size, and the others continue", async () => {
  const servers = await Servers.start(1, { maxSize: 100_000 });
  const ada = new Peer(servers.at(0), "notes");
  const nested = updatesOf((doc) => {
    let map = doc.getMap("map");
    for (let i = 0; i < 300; i++) map = map.set("inner", new Y.Map());
  });
  const deep = JSON.parse(`${"[".repeat(300)}${"]".repeat(300)}`);
  const long = (doc: Y.Doc): void =>
    doc.getText("long").insert(0, "x".repeat(60_000));
  const cases = [
    [POISON, 4400],
    [nested, 4400],
    [updatesOf((doc) => doc.getMap("map").set("deep", deep)), 4400],
    [updatesOf(long, long), 4413],
  ] as const;
  for (const [updates, code] of cases) {
    const eve = new Peer(servers.at(0), "notes");
    await servers.clock.pass(100);
    ada.text.insert(0, "a");
    for (const content of updates) eve.say({ type: "update", content });
    ada.text.insert(0, "b");
    await servers.clock.pass(100);
    assertEquals(eve.closeCode, code);
  }
  assertEquals([ada.closeCode, ada.error], [undefined, null]);
  assertEquals(ada.doc.getMap("map").size, 0);
  assertEquals(await servers.text("notes"), "babababa");
  assertEquals(servers.at(0).counters.refusedClients, cases.length);
});

Deno.test("presence has limits, and leaves with its socket", async () => {
  const servers = await Servers.start(2);
  const ada = new Peer(servers.at(0), "notes");
  const eve = new Peer(servers.at(1), "notes");
  const announce = async (
    count: number,
    json: string,
    clock = 1,
  ): Promise<number> => {
    const states = Array.from({ length: count }, (_, id) => ({
      id,
      clock,
      json,
    }));
    eve.say({ type: "presence", content: encodePresence(states) });
    await servers.clock.pass(100);
    return ada.presence.size;
  };
  await servers.clock.pass(100);
  const invalid = [
    `{"a":${"[".repeat(10_000)}${"]".repeat(10_000)}}`,
    JSON.stringify({ a: "x".repeat(70_000) }),
    "5",
    "{",
  ];
  for (const json of invalid) assertEquals(await announce(1, json), 0);
  assertEquals(await announce(1, "{}", 2 ** 53 - 1), 0);
  assertEquals(servers.at(1).counters.droppedPresences, invalid.length + 1);
  assertEquals(await announce(1_000, "{}"), MAX_PER_SOCKET);
  assertEquals(await announce(200_000, "{}"), 0);
  assertEquals([eve.closeCode, ada.closeCode], [4400, undefined]);
});

/** Makes a random edit, of any kind of content. */
function edit(doc: Y.Doc, pick: (below: number) => number): void {
  const text = doc.getText("text");
  const list = doc.getArray<unknown>("list");
  const map = doc.getMap<unknown>("map");
  const inner = map.get(`${pick(3)}`);
  const at = pick(text.length + 1);
  const edits = [
    () => text.insert(at, "abc"),
    () => text.insert(at, "d", { bold: pick(2) === 0 }),
    () => text.delete(at, Math.min(2, text.length - at)),
    () => list.insert(pick(list.length + 1), [1, { a: [true] }]),
    () => list.length > 0 && list.delete(pick(list.length)),
    () => map.set(`${pick(3)}`, pick(2) ? new Y.Text("e") : new Y.Map()),
    () => inner instanceof Y.Map && inner.set("f", new Uint8Array(2)),
    () => inner instanceof Y.Text && inner.insert(0, "g", { size: pick(2) }),
  ];
  edits[pick(edits.length)]?.();
}

/** Returns the content that `edit` changes. */
function contentOf(doc: Y.Doc): unknown {
  const types = [doc.getText("text"), doc.getArray("list"), doc.getMap("map")];
  return types.map((type) => type.toJSON());
}

/**
 * Returns which items a document has. Their order is left out: Yjs places an item between two that were
 * never adjacent by the order of arrival. Such items are accepted, as a writer may reorder text anyway.
 */
function itemsOf(doc: Y.Doc): unknown {
  return Y.decodeStateVector(Y.encodeStateVector(doc));
}

testSeeds(
  "no client is refused for concurrent edits, offline edits or undo",
  5,
  async (seed) => {
    const servers = await Servers.start(2);
    const { clock } = servers;
    const random = seededRandom(seed);
    const pick = (below: number): number => Math.floor(random() * below);
    const peers = [0, 1, 0].map((at, i) => {
      const peer = new Peer(servers.at(at), `${seed}`);
      const { doc, text } = peer;
      doc.clientID = i;
      const types = [text, doc.getArray("list"), doc.getMap("map")];
      return { peer, undo: new Y.UndoManager(types, { captureTimeout: 0 }) };
    });
    for (let i = 0; i < 200; i++) {
      const { peer, undo } = peers[pick(peers.length)] ?? fail();
      peer.isSilent = i < 190 && pick(10) === 0;
      if (pick(4) > 0) edit(peer.doc, pick);
      else if (pick(3) > 0) undo.undo();
      else undo.redo();
      peer.isSilent = false;
      if (pick(5) === 0) await clock.pass(pick(5));
    }
    for (const { peer } of peers) {
      peer.say({ type: "update", content: Y.encodeStateAsUpdate(peer.doc) });
    }
    await clock.pass(2_000);
    const stored = await clock.settle(servers.at(0).read<Y.Doc>(`${seed}`));
    for (const { peer } of peers) {
      assertEquals([peer.closeCode, peer.error], [undefined, null]);
      assertEquals(contentOf(peer.doc), contentOf(stored), `FROM=${seed}`);
      peer.close();
    }
  },
);

testSeedLoop(
  "mutated messages leave all clients and the storage with the same items",
  20,
  async (seeds) => {
    const servers = await Servers.start(1);
    const { clock } = servers;
    const texts = servers.at(0);
    for (const seed of seeds) {
      const random = seededRandom(seed);
      const pick = (below: number): number => Math.floor(random() * below);
      const name = `${seed}`;
      const ada = new Peer(texts, name);
      ada.doc.clientID = 1;
      for (let i = 0; i < 40; i++) {
        edit(ada.doc, pick);
        const eve = new Peer(texts, name);
        await clock.pass(5);
        // Small ids make mutated references hit existing items.
        eve.doc.clientID = 2 + pick(4);
        eve.isSilent = true;
        const before = Y.encodeStateVector(eve.doc);
        for (let n = pick(3); n >= 0; n--) edit(eve.doc, pick);
        const content = pick(10) === 0
          ? encodePresence([{ id: pick(9), clock: i, json: '{"a":[1]}' }])
          : Y.encodeStateAsUpdate(eve.doc, pick(4) ? before : undefined);
        const type = content.at(-1) === 125 ? "presence" : "update";
        const bytes = encodeMessage({ type, content });
        for (let n = pick(3); n >= 0; n--) {
          bytes[pick(bytes.length)] = pick(2) ? pick(8) : pick(256);
        }
        eve.isSilent = false;
        eve.say(bytes);
        eve.close();
        await clock.pass(5);
      }
      await clock.pass(12_000);
      ada.doc.getText("end").insert(0, "reached");
      await clock.pass(100);
      const stored = await clock.settle(texts.read<Y.Doc>(name));
      const late = new Peer(texts, name);
      await clock.pass(100);
      const hint = `FROM=${seed}`;
      assertEquals([ada.closeCode, ada.error], [undefined, null], hint);
      assertEquals([late.closeCode, late.error], [undefined, null], hint);
      assertEquals(`${stored.getText("end")}`, "reached", hint);
      assertEquals(itemsOf(stored), itemsOf(ada.doc), hint);
      assertEquals(itemsOf(late.doc), itemsOf(ada.doc), hint);
      ada.close();
      late.close();
    }
    if (ARE_USUAL_SEEDS) assert(texts.counters.refusedClients > 0);
  },
);
