import { assertEquals, assertRejects, fail } from "@std/assert";
import { fixture } from "./_fixtures.ts";

Deno.test("the first build of a fixture that succeeds serves all tests", async () => {
  await using stack = new AsyncDisposableStack();
  const parent = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(parent, { recursive: true }));
  async function build(text: string): Promise<string> {
    const folder = await Deno.makeTempDir({ dir: parent });
    await Deno.writeTextFile(`${folder}/file`, text);
    return folder;
  }
  await assertRejects(() => fixture("a", () => fail("broken"), parent));
  assertEquals(await fixture("a", () => Promise.resolve(null), parent), null);

  const path = await fixture("a", async () => {
    await fixture("a", () => build("faster"), parent);
    return await build("slower");
  }, parent);
  assertEquals(await Deno.readTextFile(`${path}/file`), "faster");
  assertEquals(await fixture("a", () => fail("built again"), parent), path);
  const entries = await Array.fromAsync(Deno.readDir(parent));
  assertEquals(entries.map(({ name }) => name), ["a"]);
});
