import { assertEquals } from "@std/assert";
import { clean, decodeText, encodeText, isPrintable } from "./text.ts";

Deno.test("clean() keeps 200 whole characters", () => {
  assertEquals(clean("a".repeat(201)), "a".repeat(200));
  assertEquals(clean("😀".repeat(201)), "😀".repeat(200));
  assertEquals(clean("a" + "😀".repeat(500)), "a" + "😀".repeat(199));
});

Deno.test("clean() replaces characters that would damage a log", () => {
  const spoilers = [
    "\0",
    "\n",
    "\r",
    "\x1b",
    "\x7f",
    "\x85",
    "\u2028",
    "\u2029",
    "\u202e",
    "\ufeff",
    "\ud800",
    "\udc00",
  ];
  for (const spoiler of spoilers) {
    assertEquals(clean(`a${spoiler}b${spoiler}c`), "a\ufffdb\ufffdc");
  }
  assertEquals(clean("größer ≥ 😀"), "größer ≥ 😀");
});

Deno.test("isPrintable() returns false for characters that clean() replaces, and for malformed UTF-8", () => {
  assertEquals(isPrintable("größer ≥ 😀"), true);
  for (const text of ["a\n", "\u202ea", "\ud800", "a\ufffd"]) {
    assertEquals(isPrintable(text), false);
    assertEquals(isPrintable(text), false);
  }
});

Deno.test("decodeText() decodes the result of encodeText()", () => {
  for (const text of ["", "bye", "größer ≥ 😀", "😀".repeat(200)]) {
    assertEquals(decodeText(encodeText(text)), text);
  }
});

Deno.test("decodeText() replaces malformed bytes, and truncates", () => {
  assertEquals(decodeText(new Uint8Array([0x61, 0xff, 0x0a])), "a\ufffd\ufffd");
  assertEquals(
    decodeText(new Uint8Array(2 ** 20).fill(0x61)),
    "a".repeat(200),
  );
  assertEquals(
    decodeText(new Uint8Array(2 ** 20).fill(0xff)),
    "\ufffd".repeat(200),
  );
});
