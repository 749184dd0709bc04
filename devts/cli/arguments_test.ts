import { assertEquals, assertThrows } from "@std/assert";
import { readArguments, UsageError } from "./arguments.ts";

Deno.test("all names of a repeated list count", () => {
  const { text } = readArguments([
    ...["keys", "sign", "--emit", "say", "--emit=ask,tell", "--days", "3"],
  ]);
  assertEquals(
    [text("emit"), text("handle"), text("days")],
    [...["say,ask,tell", undefined, "3"]],
  );
  assertThrows(() => readArguments(["--emit", "a", "--emit="]), UsageError);
});

Deno.test('public keys and numbers that begin with "-" are no options', () => {
  for (
    const value of [`-${"a".repeat(42)}`, `--${"a".repeat(41)}`, "-5", "-.5"]
  ) {
    const { args, text } = readArguments([
      ...["emit", value, "--authority", value, "--json"],
    ]);
    assertEquals([args, text("authority")], [["emit", value], value]);
  }
});
