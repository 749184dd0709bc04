/** Runs random trees under faults and operators, repairs them as after an outage, and checks the rules of ownership. */
import { define, mount } from "@devts/devts/define";
import { simulateApp, SimulationError } from "@devts/devts/testing";
import { workflow } from "@devts/devts/workflows";
import type { PGlite } from "@electric-sql/pglite";
import { goBack } from "../_go_back.ts";
import { lean } from "../_lean.ts";
import { pick } from "../compositions/trees.ts";
import { type App, appOf, type Modules } from "./features.ts";
import { Audit, type Repair, type Snapshot, Violation } from "./invariants.ts";
import { flowOf, operate, type Sim } from "./operators.ts";
import { type Run, type Theme, treeOf, walk } from "./trees.ts";
import { World } from "./world.ts";

const TREES = 8;
/** Time without work after which the trees are at rest, and the longest wait for that, in ms. */
const [REST, PATIENCE] = [4_000, 150_000];
/** Runs ask their children often, so that questions meet answers, and a restore delays nothing for long. */
const FIRST_ASK = 8_000;

export interface Search {
  /** `restores` sets the servers back to a backup without a freeze, which loses messages. */
  readonly setting: "disks" | "restores" | PGlite;
  readonly servers: number;
  readonly seed: number;
  readonly seeds: number;
  readonly modules?: Modules;
  /** Gives all trees one theme. */
  readonly theme?: Theme;
  /** Takes each violation, so that the search goes on. */
  readonly onViolation?: (error: Violation) => void;
}

/**
 * Resolves to the rare states that the seeds have reached, with their counts.
 *
 * @throws {Violation} With the story of the tree.
 */
export async function simulateOwnership(
  {
    setting,
    modules = { define, mount, workflow },
    theme,
    onViolation,
    ...search
  }: Search,
): Promise<Map<string, number>> {
  const reached = new Map<string, number>();
  const reach = (state: string): void =>
    void reached.set(state, (reached.get(state) ?? 0) + 1);
  const audited = new WeakSet<World>();
  let found: Violation | undefined;
  /** The run without faults comes first. */
  let seed = search.seed - 2;
  using _ = lean({ firstAsk: FIRST_ASK });
  await simulateApp({
    ...search,
    log() {},
    database: typeof setting === "object" ? setting : undefined,
    faults: ["crash", "crash", "blackout", "pause", "partition", "deploy"],
    env(): World {
      // The story of a tree says more than a shrunk run, which takes dozens of further runs.
      if (found) throw found;
      seed++;
      return new World();
    },
    setup(node, { id, env }): App {
      env.note(id, "logs", "starts");
      return appOf(modules, node, env);
    },
    async run(sim: Sim): Promise<Run[]> {
      const trees = Array.from({ length: TREES }, async (_, n) => {
        const own = theme ??
          pick<Theme>(["outage", "cancel", "anything", "anything"]);
        const tree = treeOf(`r${n + 1}`, own);
        await operate(sim, tree, own);
        return tree;
      });
      if (setting === "restores") await goBack(sim, false);
      return await Promise.all(trees);
    },
    // The repair belongs here, as "one retry" can only be promised once the faults have ended.
    async check(app, { env: world, result: trees }): Promise<void> {
      if (found) throw found;
      if (audited.has(world)) return;
      const repaired = await repair(app, world, trees, setting === "restores");
      audited.add(world);
      for (const tree of trees) {
        const audit = new Audit(tree, world, repaired, reach);
        try {
          if (setting === "restores") audit.checkEnds();
          else audit.checkAll();
        } catch (error) {
          if (!(error instanceof Violation)) throw error;
          error.message = `Seed ${
            seed < search.seed ? 0 : seed
          }: ${error.message}`;
          if (!onViolation) throw found = error;
          onViolation(error);
        }
      }
    },
  }).catch((error: unknown) => {
    throw error instanceof SimulationError && found || error;
  });
  return reached;
}

/** Ends the outage, and retries once. After a restore, it retries each member, as only a plea finds a parent that has forgotten it. */
async function repair(
  app: App,
  world: World,
  trees: readonly Run[],
  retriesAll: boolean,
): Promise<Repair> {
  const before = await atRest(app, world, trees);
  const { length: entries } = world.entries;
  world.isDown = false;
  let afterJobs: Snapshot | null = null;
  if (retriesAll || Math.random() < 0.6) {
    await app.tasks.retryAll();
    afterJobs = await atRest(app, world, trees);
  }
  for (const [id, { state, handling }] of (afterJobs ?? before).runs) {
    if (state !== "failed" || handling && !retriesAll) continue;
    await flowOf(app, id).retry(id).catch((error: Error) =>
      world.note(id, "logs", `refuses its retry: ${error.message}`)
    );
  }
  const afterRoots = await atRest(app, world, trees);
  return { before, entries, afterJobs, afterRoots };
}

async function atRest(
  app: App,
  world: World,
  trees: readonly Run[],
): Promise<Snapshot> {
  const end = Date.now() + PATIENCE;
  for (let calm = 0; calm < 2 && Date.now() < end;) {
    const { length } = world.entries;
    await new Promise((resolve) => setTimeout(resolve, REST / 2));
    const open = await Promise.all([
      Array.fromAsync(app.roots.list("running")),
      Array.fromAsync(app.children.list("running")),
      Array.fromAsync(app.tasks.list("waiting")),
      Array.fromAsync(app.tasks.list("running")),
    ]);
    const isCalm = open.flat().length === 0 && world.entries.length === length;
    calm = isCalm ? calm + 1 : 0;
  }
  const ids = trees.flatMap((tree) => [...walk(tree)])
    .flatMap(([{ id }]) => world.has(id, "starts") ? id : []);
  const runs = await Promise.all(ids.map((id) => flowOf(app, id).get(id)));
  const jobs = await Array.fromAsync(app.tasks.list("failed"));
  return {
    runs: new Map(runs.flatMap((run) => run ? [[run.id, run]] : [])),
    failedJobs: new Map(jobs.map((job) => [job.data?.id ?? "", job])),
  };
}
