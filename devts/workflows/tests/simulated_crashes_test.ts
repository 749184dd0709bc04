import { assertEquals, assertMatch } from "@std/assert";
import { define, DefinedObject, mount } from "../../define/mod.ts";
import { type Feature, World } from "../../work/tests/_world.ts";

const calledMethod: Feature = (node, options, _, handler) => {
  class Page extends DefinedObject {
    parse(): void {
      handler?.(this.key, { signal: this.signal });
    }
  }
  const pages = define.objects("pages", Page, options);
  const loads = define.workflow(
    "loads",
    (step, key: string) => step.call("parse", pages.at(key)).parse(),
    options,
  );
  const app = mount(node, { pages, loads });
  return {
    ready: Promise.all([app.pages.ready, app.loads.ready]),
    reported: { kind: "step" },
    submit: (id) => app.loads.start(id, { id }),
    isIdle: async () => await app.loads.count({ state: "running" }) === 0,
    failed: async () =>
      (await app.loads.find({ state: "failed" })).items.map(({ id }) => id),
    retry: (id) => app.loads.retry(id),
  };
};

Deno.test("a step.call that crashes the server pauses, and its run continues afterwards", async () => {
  const world = await World.start(
    calledMethod,
    (world) => () => world.crashes < 4 && world.crash(),
  );
  await world.submit("bad");
  assertEquals(await world.finish(), []);
  assertEquals(world.calls.length, 5);
  assertMatch(
    world.log.of("warn").join(),
    /parse\(\) of Page "bad" may crash its servers: 3 in a row/,
  );
});
