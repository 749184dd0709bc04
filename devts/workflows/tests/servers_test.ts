/** Servers that come and go, in virtual time. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import type { Node } from "@devts/node";
import { databaseStorage } from "@devts/node/internal";
import { KeyedObject, objects } from "@devts/node/objects";
import { MemoryDatabase } from "../../../node/database/_memory.ts";
import { pass, passFor } from "../../../node/tests/_support.ts";
import { virtualWorld } from "../../../node/tests/_world.ts";
import type { Step, Workflow } from "../mod.ts";
import { LIMITS, rulesOf } from "../options.ts";
import { workflowWith } from "../workflow.ts";
import { DAY } from "./_lab.ts";

/** Servers on one database, whose workflow has eight partitions. */
class Site extends AsyncDisposableStack {
  readonly #world = this.use(virtualWorld());
  readonly clock = this.#world.clock;
  readonly #database = new MemoryDatabase(this.clock);
  readonly storage = databaseStorage(
    "test",
    (one) => this.#database.connect(one),
  );

  async node(id: string): Promise<Node> {
    const { node } = this.#world.add(id, { wallClock: () => this.clock.now() });
    await passFor(this.clock, node.listen(`memory://${id}`));
    return node;
  }

  async serve(
    id: string,
    run: (step: Step, input: number) => Promise<void>,
  ): Promise<{ node: Node; flow: Workflow<number, void> }> {
    const [node, { storage }] = [await this.node(id), this];
    const rules = rulesOf({}, { ...LIMITS, partitions: 8 });
    const flow = node.use(
      "flow",
      workflowWith<number, void>(run, { storage }, rules),
    );
    await passFor(this.clock, flow.ready);
    return { node, flow };
  }

  async start(flow: Workflow<number, void>, count: number): Promise<void> {
    const all = Array.from(
      { length: count },
      (_, n) => flow.start(n, { id: `${n}` }),
    );
    await passFor(this.clock, Promise.all(all));
  }

  wait(time: number): Promise<void> {
    return new Promise((resolve) => void this.clock.after(time, resolve));
  }
}

Deno.test("runs that sleep or have ended are evicted, and a deploy loads none", async () => {
  await using site = new Site();
  const run = (step: Step, n: number): Promise<void> =>
    step.sleep("rest", n % 2 * DAY);
  const old = await site.serve("a", run);
  await site.start(old.flow, 100);
  await pass(site.clock, 10_000);
  assertEquals([old.flow.counters.objects, old.flow.counters.doneRuns], [
    0,
    50,
  ]);
  await passFor(site.clock, old.node.drain());
  const { flow } = await site.serve("b", run);
  await pass(site.clock, 10_000);
  assertEquals([flow.counters.ownedPartitions, flow.counters.loaded], [8, 0]);
});

Deno.test("a drain waits for the steps that run, and the next server goes on after them", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const codeOn = (server: string) => async (step: Step): Promise<void> => {
    for (const name of ["one", "two"]) {
      await step.do(
        name,
        () => site.wait(3_000).then(() => seen.push(`${name} on ${server}`)),
      );
    }
  };
  const old = await site.serve("a", codeOn("a"));
  await site.start(old.flow, 1);
  await pass(site.clock, 100);
  assertEquals(
    await passFor(site.clock, old.node.drain({ timeout: 4_000 })),
    true,
  );
  const { flow } = await site.serve("b", codeOn("b"));
  await passFor(site.clock, flow.result("0"));
  assertEquals(seen, ["one on a", "two on b"]);
});

Deno.test("a new server gets its share of runs that never rest, and no step is repeated", async () => {
  await using site = new Site();
  const seen: string[] = [];
  const run = async (step: Step, n: number): Promise<void> => {
    // Some steps take too long for their partitions to move, which must not stop the others.
    const [steps, time] = n < 4 ? [1, 100_000] : [40, 2_000 + 10 * n];
    for (let i = 0; i < steps; i++) {
      await step.do(
        "work",
        ({ id }) => site.wait(time).then(() => seen.push(id)),
      );
    }
  };
  const a = await site.serve("a", run);
  await site.start(a.flow, 40);
  const b = await site.serve("b", run);
  await passFor(site.clock, b.node.join("memory://a"));
  await pass(site.clock, 30_000);
  assert(b.flow.counters.executingRuns > 0);
  await pass(site.clock, 90_000);
  assertEquals(a.flow.counters.doneRuns + b.flow.counters.doneRuns, 40);
  assertEquals([seen.length, new Set(seen).size], [4 + 36 * 40, 4 + 36 * 40]);
});

Deno.test("a run that a later version has written is refused, and stays as it is", async () => {
  await using site = new Site();
  class Later extends KeyedObject {
    write(): void {
      this.store.set("head", { version: 2, state: "running" });
    }
  }
  const node = await site.node("a");
  const { storage } = site;
  const later = node.use(
    "flow",
    (scope) => scope.use("workflow", objects(Later, { storage })),
  );
  await passFor(site.clock, later.get("run/r").write());
  await passFor(site.clock, node.drain());
  const { flow } = await site.serve("b", () => Promise.resolve());
  for (
    const call of [
      () => flow.get("r"),
      () => flow.start(0, { id: "r" }),
      () => flow.remove("r"),
    ]
  ) {
    const { message } = await passFor(site.clock, assertRejects(call, Error));
    assertStringIncludes(
      message,
      'the run "r" has format 2, and this server knows format 1: upgrade',
    );
  }
});
