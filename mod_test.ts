import { assertArrayIncludes, assertEquals } from "@std/assert";
import { checkTree, format } from "./tools/checks/layers.ts";

Deno.test("all modules follow the rules for layers", async () => {
  const { files, violations } = await checkTree(new URL("./", import.meta.url));
  assertArrayIncludes(files, ["transport/types.ts", "node/mod.ts", "mod.ts"]);
  assertEquals(violations.map(format), []);
});
