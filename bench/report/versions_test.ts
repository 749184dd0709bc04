import { assertEquals, assertMatch } from "@std/assert";
import { own, platform } from "./versions.ts";

Deno.test("a report names the version of devts, the runtime and the processors", async () => {
  assertMatch((await own())["devts"] ?? "", /^\d+\.\d+\.\d+/);
  const { Deno: runtime, processors = "" } = await platform();
  assertEquals(runtime, Deno.version.deno);
  assertMatch(processors, /^\d+ × \S/);
});
