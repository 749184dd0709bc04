import { assertEquals, assertStringIncludes } from "@std/assert";
import { createNode } from "@devts/devts";
import { memoryRegisters } from "@devts/node/coordination";
import { internalObject } from "@devts/node/objects/factories/internal";
import { KeyedObject } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { run } from "./_run.ts";

class Note extends KeyedObject {
  write(text: string): void {
    this.store.set("text", text);
  }
  read(): string | undefined {
    return this.store.get("text");
  }
}

Deno.test("`remove` moves the only replica away from a server, and refuses the last one", async () => {
  const registers = memoryRegisters();
  const options = () => ({ registers, copies: 1, storage: memoryStorage() });
  await using ada = createNode({
    cluster: "shop",
    id: "ada",
    logLevel: "none",
  });
  await using bob = createNode({
    cluster: "shop",
    id: "bob",
    logLevel: "none",
  });
  await ada.use("notes", internalObject(Note, options())).get("a").write(
    "kept",
  );
  const address = await bob.listen("tcp://127.0.0.1:0");
  await ada.listen("tcp://127.0.0.1:0");
  await ada.join(address);
  const notes = bob.use("notes", internalObject(Note, options()));
  await notes.ready;
  const remove = (id: string) =>
    run("remove", id, "--join", address, "--cluster", "shop", "--json");

  const { code, out } = await remove("ada");
  assertEquals([code, JSON.parse(out).removed], [0, "ada"]);
  await ada.close();
  assertEquals(await notes.get("a").read(), "kept");

  const refused = await remove("bob");
  assertEquals(refused.code, 1);
  assertStringIncludes(refused.errors, "Add a server first");
});
