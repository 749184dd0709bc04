import { assertEquals } from "@std/assert";
import { printable } from "./printable.ts";

Deno.test("printable() escapes what controls a terminal, and indents further lines", () => {
  const cases: Readonly<Record<string, string>> = {
    "job 7\nINFO done": "job 7\n    INFO done",
    "Error\n    at f": "Error\n    at f",
    "\x1b[2J\x9b\r\b\0": "\\u001b[2J\\u009b\\u000d\\u0008\\u0000",
    "a\u2028b\u202ec": "a\\u2028b\\u202ec",
    "Zoë\t鍵 👩‍💻": "Zoë\t鍵 👩‍💻",
  };
  for (const [text, shown] of Object.entries(cases)) {
    assertEquals(printable(text), shown);
    assertEquals(printable(shown), shown);
  }
});

Deno.test("printable() keeps the meaning of JSON", () => {
  const value = { id: "\x7f\x9b\n\u2028\u202e" };
  assertEquals(JSON.parse(printable(JSON.stringify(value))), value);
});
