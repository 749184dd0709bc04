import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { define, mount } from "@devts/devts/define";
import { memoryStorage } from "@devts/devts/storage";
import { linearizable, simulateStore } from "@devts/devts/testing";
import { ARE_USUAL_SEEDS, testSeeds } from "../../tests/harness/seeds.ts";
import { type Process, start } from "./_process.ts";
import { type KeyValues, keyValues, values } from "../stores/topic_store.ts";

testSeeds(
  "the store on a topic is linearizable through compaction, partitions, crashes and wrong clocks",
  2,
  async (seed) => {
    const report = await simulateStore<KeyValues>(
      { nodes: 3, seed },
      {
        start: ({ createNode, storage, ids: voters }) => {
          const options = { compact: true, storage, voters, maxAge: 1_000 };
          const values = define.topic<string>("values", options);
          return keyValues(mount(createNode(), { values }).values);
        },
        write: (store, key, value) => store.update(key, () => value),
        read: (store, key) => store.get(key),
        check: linearizable,
      },
    );
    assert(report.failure === null, `${report}`);
    // With some seeds, faults keep the voters from their first meeting until all calls have timed out.
    if (ARE_USUAL_SEEDS) assert(report.acknowledged > 0, `${report}`);
  },
);

Deno.test("concurrent updates of the store lose nothing", async () => {
  await using node = createNode({ cluster: "test", storage: memoryStorage() });
  const store = keyValues(mount(node, { values }).values);
  const increment = (): Promise<string> =>
    store.update("visits", (old = "0") => `${+old + 1}`);
  await Promise.all(Array.from({ length: 20 }, increment));
  assertEquals(await store.get("visits"), "20");
});

Deno.test("topic_store.ts gives each visit its own number", async () => {
  const files = await Deno.makeTempDir();
  try {
    const run = (id: string, ...entry: string[]): Process =>
      start("stores/topic_store.ts", [...entry, "--id", id, "--files", files]);
    await using a = run("a");
    const [, port = ""] = await a.line(/cluster port (\d+)/);
    await using b = run("b", port);
    await using c = run("c", port);
    await Promise.all([a, b, c].map((one) => one.line(/^visit \d\d/)));
    const visits = [a, b, c].flatMap(({ lines }) => lines)
      .filter((line) => line.startsWith("visit"));
    assertEquals(new Set(visits).size, visits.length);
  } finally {
    await Deno.remove(files, { recursive: true });
  }
});
