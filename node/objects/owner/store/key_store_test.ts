import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import type { Codec } from "@devts/protocol";
import { msgpackr } from "@devts/protocol/msgpackr";
import { Log } from "../../../tests/_support.ts";
import { KeyStore, type RowRange } from "./key_store.ts";
import { WriteNumbers } from "../../replication/write_numbers.ts";

const ROOM = {
  title: 'Room "lobby"',
  change: () => true,
  setAlarm: () => {},
  committed: () => Promise.resolve(true),
};

Deno.test("KeyStore refuses rows above 1 GiB in total, but still replaces and deletes them", () => {
  // All rows share these bytes, so that the test needs little memory.
  const bytes = new Uint8Array(2 ** 20);
  const codec: Codec = { name: "same", encode: () => bytes, decode: () => 1 };
  const store = new KeyStore(
    ROOM,
    { codec, maxRow: 2 ** 21, numbers: new WriteNumbers(1, { now: 0 }) },
  );
  for (let i = 0; i < 1_023; i++) store.set(`${i}`, 1);
  assertThrows(
    () => store.set("more", 1),
    RangeError,
    'Cannot store "more" of Room "lobby": all its rows would take more than 1 GiB',
  );
  assertEquals(store.get("more"), undefined);
  store.set("0", 2);
  store.delete("1");
  store.set("more", 3);
  assertEquals([store.get("0"), store.get("more")], [2, 3]);
});

Deno.test("KeyStore warns that clear ignores a prefix", () => {
  const logger = new Log();
  const numbers = new WriteNumbers(1, { now: 0 });
  const store = new KeyStore(ROOM, {
    codec: msgpackr(),
    maxRow: 100,
    numbers,
    logger,
  });
  store.set("name", 1);
  store.clear("item/");
  assertEquals(store.get("name"), undefined);
  assertMatch(logger.of("warn").join(), /all rows of Room "lobby"/);
});

Deno.test("KeyStore returns each range in order, after any changes", () => {
  const store = new KeyStore(
    ROOM,
    {
      codec: msgpackr(),
      maxRow: 100,
      numbers: new WriteNumbers(1, { now: 0 }),
    },
  );
  let state = 1;
  const random = (end: number): number => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
    return Math.floor(state / 2 ** 32 * end);
  };
  const anyName = (): string => `${"abc"[random(3)]}${random(2_000)}`;
  const maybe = <T>(value: T): T | undefined => random(2) ? value : undefined;
  const names = new Set<string>();
  for (let round = 0; round < 400; round++) {
    for (let left = random(60); left > 0; left--) {
      const name = anyName();
      const isKept = random(round < 250 ? 8 : 2) > 0;
      if (isKept) store.set(name, name);
      else store.delete(name);
      names[isKept ? "add" : "delete"](name);
    }
    const prefix = anyName().slice(0, random(3));
    const range: RowRange = {
      after: maybe(anyName()),
      before: maybe(anyName()),
      first: maybe(random(900)),
      last: maybe(random(900)),
    };
    const { after = "", before = "z", first, last = Infinity } = range;
    const all = [...names].filter((name) =>
      name.startsWith(prefix) && name > after && name < before
    ).sort().slice(0, first);
    const expected = all.slice(Math.max(0, all.length - last));
    assertEquals(store.list(prefix, range), expected);
  }
});
