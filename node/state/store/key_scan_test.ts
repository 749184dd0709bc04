import { assert, assertEquals } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import { type Reader, Writer } from "../../wire/bytes.ts";
import {
  DONE,
  EMPTY,
  NEW,
  readPage,
  SCAN,
  writeHead,
} from "../wire/state_messages.ts";
import { type Cursor, writeCursor } from "../wire/scan_messages.ts";
import { Store } from "./store.ts";

const COUNT = 2_000;

function storeOf(replica: string): Store {
  return new Store({
    replica,
    codec: msgpackr(),
    wallClock: () => 1_000,
    clusterTime: () => 1_000,
    now: () => 0,
    maxValue: 1_000,
    secret: 0.5,
  });
}

/** Asks as versions up to 0.2 do. */
function question(from: Cursor, to: number): Uint8Array {
  const writer = new Writer(256);
  writeHead(writer, EMPTY);
  writeCursor(writer, from);
  writer.u48(to);
  writer.u32(1_000);
  return writer.copy();
}

Deno.test("TransferServer.answerScan() sends all entries in ranges of keys to nodes of version 0.2", () => {
  const source = storeOf("a@1");
  for (let i = 0; i < COUNT; i++) source.log.write(`key ${i}`, i, false);
  const joining = storeOf("b@1");
  const { flags } = readPage(
    source.server.answerPull({ ...EMPTY, flags: NEW }),
  ).head;
  assertEquals(flags, SCAN);
  let pages = 0;
  for (const [start, to] of [[0, 2 ** 31], [2 ** 31, 2 ** 32]] as const) {
    let from: Cursor = { hash: start, after: null };
    for (let isDone = false; !isDone; pages++) {
      const bytes = source.server.answerScan(question(from, to));
      const { head, reader } = readPage(bytes);
      isDone = (head.flags & DONE) !== 0;
      if (!isDone) from = readCursor(reader);
      joining.takePage(bytes, reader, head);
      assertEquals(head.spans, [{ id: "a@1", from: 0, to: COUNT }]);
    }
    if (to < 2 ** 32) {
      const { size } = joining.entries.live;
      assert(size > COUNT / 3 && size < COUNT * 2 / 3, `${size}`);
    }
  }
  assert(pages > 10 && pages < 100, `${pages}`);
  assertEquals(joining.entries.digest(), source.entries.digest());
});

function readCursor(reader: Reader): Cursor {
  const hash = reader.u32();
  return { hash, after: reader.u8() === 0 ? null : reader.text() };
}
