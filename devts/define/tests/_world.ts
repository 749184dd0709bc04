/** Runs tests of definitions under a test clock, and closes their nodes. */
import { createNode, type Node } from "@devts/devts";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { memory } from "@devts/transport/memory";
import { type TestClock, testClock } from "../../testing/test_clock.ts";
import type { Run } from "../../workflows/types.ts";
import { type App, type DefinedStep, mount } from "../mod.ts";
import { define, type Env, HOUR, shop } from "./_shop.ts";

/** The function of a workflow in a test. */
export type Flow = (step: DefinedStep<Env, { paid: void }>) => unknown;

/** The tools of one test. */
export interface World {
  readonly clock: TestClock;
  /** The warnings and errors of all nodes. */
  readonly warnings: string[];
  newNode(storage?: Storage, cluster?: string): Node;
  /** Starts a node with the shop and further definitions. */
  start<F extends object>(
    more: F,
    bonus?: number,
    node?: Node,
  ): Promise<{ app: App<typeof shop & F>; sent: string[] }>;
  /** Runs a function as a workflow, and returns the run some hours later. */
  runOf(run: Flow): Promise<Partial<Run<void, unknown>> & { sent: string[] }>;
}

/** Registers a test. */
export function testDefined(
  name: string,
  test: (world: World) => unknown,
): void {
  Deno.test(name, async () => {
    using clock = testClock();
    await using nodes = new AsyncDisposableStack();
    const warnings: string[] = [];
    const warn = (line: string): void => {
      // A busy machine causes these.
      if (!/event loop|was paused for/.test(line)) warnings.push(line);
    };
    const logger = { debug() {}, info() {}, warn, error: warn };
    const world: World = {
      clock,
      warnings,
      newNode: (storage = memoryStorage(), cluster = crypto.randomUUID()) =>
        nodes.use(
          createNode({ cluster, transport: memory(), storage, logger }),
        ),
      async start<F>(more: F, bonus = 0, node = world.newNode()) {
        const env: Env = { sent: [], bonus };
        const app = mount<typeof shop>(node, { ...shop, ...more }, { env });
        await node.start();
        // It has the further definitions too.
        return { app: app as App<typeof shop & F>, sent: env.sent };
      },
      async runOf(run) {
        const flow = define.workflow("flow", run);
        const { app, sent } = await world.start({ flow });
        await app.flow.start(undefined, { id: "r" });
        await clock.advance(12 * HOUR);
        return { ...await app.flow.get("r"), sent };
      },
    };
    await test(world);
  });
}

/** Hides the names of options from the compiler, as a program in JavaScript does. */
export function unchecked(options: object): object {
  return options;
}
