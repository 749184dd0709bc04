import { assertEquals } from "@std/assert";
import { answer, type Command, until } from "./serve.ts";

const commands: Readonly<Record<string, Command>> = {
  add: (args) => ({ sum: args.number("a") + args.number("b") }),
  join: (args) => ({ joined: args.text("address") }),
};

Deno.test("answer() returns the result of a command, or why it failed", async () => {
  const answers = [
    ['{"verb":"add","args":{"a":1,"b":2}}', { sum: 3 }],
    ['{"verb":"sub"}', { error: 'TypeError: There is no command "sub"' }],
    ['{"verb":"add"}', { error: 'TypeError: A command has no number "a"' }],
    [
      '{"verb":"join","args":{"address":7}}',
      { error: 'TypeError: A command has no text "address"' },
    ],
  ] as const;
  for (const [line, expected] of answers) {
    assertEquals(await answer(commands, line), expected);
  }
});

Deno.test("until() returns false if the condition does not hold in time", async () => {
  let checks = 0;
  assertEquals(await until(() => ++checks === 2, 60_000), true);
  assertEquals(await until(() => false, 0), false);
});
