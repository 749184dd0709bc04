import { assertEquals, assertThrows } from "@std/assert";
import { MalformedError, Reader, Writer } from "../common/bytes.ts";
import {
  ALIVE,
  DEAD,
  encodedAlive,
  EncodedUpdate,
  LEFT,
  readUpdates,
  SUSPECT,
  type Update,
  type UpdateFilter,
} from "./swim_wire.ts";
import type { Peer } from "../types.ts";

const EVERYTHING: UpdateFilter = { isUseful: () => true };

function peer(id: string, incarnation = 7): Peer {
  return { id, incarnation, addresses: [`virtual://${id}`] };
}

function always(): boolean {
  return true;
}

function bytesOf(...items: readonly EncodedUpdate[]): Uint8Array {
  const writer = new Writer();
  for (const encoded of items) writer.raw(encoded.bytesFor("x", always));
  return writer.take();
}

function parse(bytes: Uint8Array, filter = EVERYTHING): readonly Update[] {
  return readUpdates(new Reader(bytes), "x", filter);
}

Deno.test("readUpdates() reads what EncodedUpdate writes", () => {
  const whole: Peer = {
    ...peer("a", Number.MAX_SAFE_INTEGER),
    meta: new Uint8Array(512).fill(9),
  };
  const all: Update[] = [
    { kind: ALIVE, id: "a", incarnation: whole.incarnation, peer: whole },
    { kind: SUSPECT, id: "b", incarnation: 0, suspectedBy: ["c", "d"] },
    { kind: DEAD, id: "c", incarnation: 3 },
    { kind: LEFT, id: "d".repeat(64), incarnation: 4 },
  ];
  assertEquals(
    parse(bytesOf(...all.map((update) => new EncodedUpdate(update)))),
    all,
  );
  assertEquals(parse(new Uint8Array()), []);
});

Deno.test("readUpdates() skips records that the filter rejects", () => {
  const bytes = bytesOf(
    encodedAlive(peer("a")),
    encodedAlive({ ...peer("b"), meta: new Uint8Array(100) }),
    encodedAlive(peer("c")),
  );
  const read = parse(bytes, { isUseful: (_from, id) => id !== "b" });
  assertEquals(read.map(({ id }) => id), ["a", "c"]);
});

Deno.test("readUpdates() throws at every cut and at every invalid field", () => {
  const bytes = bytesOf(
    encodedAlive(peer("a")),
    new EncodedUpdate({
      kind: SUSPECT,
      id: "b",
      incarnation: 1,
      suspectedBy: ["c"],
    }),
  );
  const first = encodedAlive(peer("a")).bytesFor("x", always).length;
  for (const filter of [EVERYTHING, { isUseful: () => false }]) {
    for (let end = 1; end < bytes.length; end++) {
      if (end === first) continue;
      assertThrows(() => parse(bytes.subarray(0, end), filter), MalformedError);
    }
  }
  const bad = [
    new Writer().u8(9).string("a").u53(1),
    new Writer().u8(DEAD).string("").u53(1),
    new Writer().u8(DEAD).string("a b").u53(1),
    new Writer().u8(DEAD).string("a".repeat(65)).u53(1),
    new Writer().u8(DEAD).string("a").u32(2 ** 31).u32(0),
    new Writer().u8(SUSPECT).string("a").u53(1).u8(0),
    new Writer().u8(SUSPECT).string("a").u53(1).u8(9),
    new Writer().u8(ALIVE).string("a").u53(1).u8(9),
    new Writer().u8(ALIVE).string("a").u53(1).u8(0).u16(513),
  ];
  for (const writer of bad) {
    assertThrows(() => parse(writer.take()), MalformedError);
  }
});

Deno.test("EncodedUpdate leaves out addresses that a recipient may not learn", () => {
  const encoded = encodedAlive({ ...peer("a"), addresses: ["one", "two"] });
  const sentUpdates = (to: string) => {
    const bytes = encoded.bytesFor(
      to,
      (id, address) => id === "x" || address === "two",
    );
    const [update] = parse(bytes);
    return update?.kind === ALIVE ? update.peer.addresses : [];
  };
  assertEquals(
    [sentUpdates("x"), sentUpdates("y"), sentUpdates("x")],
    [
      ["one", "two"],
      ["two"],
      [
        "one",
        "two",
      ],
    ],
  );
});
