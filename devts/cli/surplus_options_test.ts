import { assertEquals, assertStringIncludes } from "@std/assert";
import { run } from "./_run.ts";
import { JOIN_OPTIONS } from "./arguments.ts";
import { CLUSTER_COMMANDS } from "./cluster_commands.ts";

Deno.test("each command declares the options that its usage names", () => {
  for (const [name, { about, options = [] }] of CLUSTER_COMMANDS) {
    const own = (all: readonly string[]): Set<string> =>
      new Set(all.filter((one) => !JOIN_OPTIONS.includes(one)));
    const named = about.replace(/"[^"]*"|--allow-\w+/g, "")
      .match(/(?<=--)[a-z-]+/g) ?? [];
    assertEquals(own(options), own(named), name);
  }
});

Deno.test("an option that would change the outcome is refused before the command joins", async () => {
  for (
    const line of [
      "topics discard orders billing all --key test",
      "topics publish orders 1 --delay 5000",
      "topics tail orders --key ada",
      "jobs retry-all mails --count 10",
      "restore shop.devts --freeze",
      "keys sign authority.json KEY --seconds 60",
      "jobs pause mails --port 9000",
    ]
  ) {
    // With a secret and no address, a command joins nothing.
    const { code, errors } = await run(...line.split(" "), "--secret", "none");
    assertEquals(code, 2, line);
    assertStringIncludes(errors, `does not take ${/--\w+/.exec(line)}`);
  }
});

Deno.test("a harmless option causes a warning", async () => {
  const { code, out, errors } = await run("secret", "--cluster", "shop");
  assertEquals(
    [code, out.length, errors],
    [...[0, 44, 'Warning: --cluster has no effect on "secret"\n']],
  );
  assertEquals((await run("secret", "--freeze=false")).errors, "");
});
