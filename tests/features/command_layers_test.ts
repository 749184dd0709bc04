import { assertEquals, assertStringIncludes } from "@std/assert";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import type { RouterFactory } from "@devts/routing";
import layers from "../../examples/tests/_own_layers.ts";
import { run } from "../../devts/cli/_run.ts";

const MODULE = `${import.meta.dirname}/../../examples/tests/_own_layers.ts`;

class Note extends KeyedObject {
  swap(text: string): string | undefined {
    const before = this.store.get<string>("text");
    this.store.set("text", text);
    return before;
  }
}

Deno.test("`backup` and `restore` join a cluster with its own transport, router and codec", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const file = `${folder}/shop.devts`;
  const storage = memoryStorage();
  const node = stack.use(
    createNode({ cluster: "shop", storage, logLevel: "none", ...layers }),
  );
  const note = node.use("notes", objects(Note)).get("a");
  await node.start();
  await note.swap("first");
  const join = ["--join", node.addresses[0] ?? "", "--cluster", "shop"];
  const without = await run("backup", file, ...join);
  assertStringIncludes(without.errors, "--layers FILE");
  join.push("--layers", MODULE, "--timeout", "60000");
  const saved = await run("backup", file, ...join);
  assertEquals(saved.code, 0, saved.errors);
  await note.swap("second");
  const restored = await run("restore", file, "--overwrite", ...join);
  assertEquals(await note.swap("third"), "first", restored.errors);
  const twice = await run("members", "--router", "hop", ...join);
  assertStringIncludes(twice.errors, "has a router");
});

Deno.test("a command that meets another router or codec names --layers", async () => {
  const named: RouterFactory = (context) =>
    Object.assign(layers.router(context), { format: "beacon" });
  const { router, codec } = layers;
  for (const own of [{ router }, { router: named }, { codec }]) {
    await using node = createNode({
      cluster: "shop",
      logLevel: "none",
      ...own,
    });
    const join = await node.listen("tcp://127.0.0.1:0");
    const { errors } = await run(
      ...["members", "--join", join, "--cluster", "shop", "--timeout", "2000"],
    );
    assertStringIncludes(errors, "--layers FILE");
  }
});

Deno.test("a wrong module is refused with the reason", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const cases = [
    ["export const router = () => {};", "export default {"],
    ["export default { storage: {} };", 'do not take its "storage"'],
    ["export default { ruoter() {} };", "did you mean router?"],
    ["export default { codec() {} };", "an object with the method encode"],
    ['throw new Error("no config");', "no config"],
  ] as const;
  for (const [at, [source, why]] of cases.entries()) {
    const file = `${folder}/my layers #${at}.mjs`;
    await Deno.writeTextFile(file, source);
    const { code, errors } = await run(
      ...["members", "--join", "127.0.0.1:0", "--cluster", "shop"],
      ...["--layers", file],
    );
    assertStringIncludes(errors, `Cannot use --layers "${file}"`);
    assertStringIncludes(errors, why);
    assertEquals(code, 1);
  }
});
