import { assertEquals, assertThrows } from "@std/assert";
import type { Codec } from "@devts/protocol";
import { KeyStore } from "./key_store.ts";
import { WriteNumbers } from "../replication/write_numbers.ts";

Deno.test("KeyStore refuses rows above 1 GiB in total, but still replaces and deletes them", () => {
  // All rows share these bytes, so that the test needs little memory.
  const bytes = new Uint8Array(2 ** 20);
  const codec: Codec = { name: "same", encode: () => bytes, decode: () => 1 };
  const store = new KeyStore(
    { title: 'Room "lobby"', change: () => true, setAlarm: () => {} },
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
