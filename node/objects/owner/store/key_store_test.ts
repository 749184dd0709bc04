import { assertEquals, assertThrows, fail } from "@std/assert";
import type { Codec } from "@devts/protocol";
import { msgpackr } from "@devts/protocol/msgpackr";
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

function newStore(): KeyStore {
  const numbers = new WriteNumbers(1, { now: 0 });
  return new KeyStore(ROOM, { codec: msgpackr(), maxRow: 100, numbers });
}

Deno.test("KeyStore refuses to clear a prefix", () => {
  const store = newStore();
  store.set("name", 1);
  assertThrows(() => store.clear("item/"), TypeError, "takes no argument");
  assertEquals(store.get("name"), 1);
});

Deno.test("KeyStore refuses a bound that lacks the prefix", () => {
  const store = newStore();
  for (const name of ["a", "e"]) store.set(`p/${name}`, name);
  for (const range of [{ before: "d" }, { after: "d" }]) {
    assertThrows(() => store.list("p/", range), TypeError, 'write "p/d"');
  }
  assertEquals(store.list("p/", { after: "", before: "p/d" }), ["a"]);
  assertEquals(store.list("p/", { after: "p/a", before: "\uFFFF" }), ["e"]);
});

Deno.test("KeyStore returns the same value before and after a load", () => {
  const [store, loaded] = [newStore(), newStore()];
  const half = "Hello 😀".slice(0, -1);
  for (const value of [half, { half }, -0, 5n, NaN, null]) {
    store.set("row", value);
    loaded.restore("row", store.bytesOf("row") ?? fail());
    assertEquals(
      Deno.inspect(store.get("row")),
      Deno.inspect(loaded.get("row")),
    );
    assertEquals(store.get("row"), loaded.get("row"));
  }
  assertThrows(() => store.set(half, 1), TypeError, "surrogate");
});

Deno.test("KeyStore returns each range in order, after any changes", () => {
  const store = newStore();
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
    assertEquals(store.names(prefix, range), expected);
  }
});
