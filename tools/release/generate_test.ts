import { assert } from "@std/assert";
import { generatedFiles } from "./generate.ts";
import { ROOT } from "../members.ts";

Deno.test({
  name: "the generated files match their sources",
  // The process of esbuild exits shortly after `stop` has resolved.
  sanitizeOps: false,
  sanitizeResources: false,
  async fn(): Promise<void> {
    for (const [path, text] of await generatedFiles()) {
      assert(
        await Deno.readTextFile(new URL(path, ROOT)) === text,
        `${path} is stale: run \`deno task generate\``,
      );
    }
  },
});
