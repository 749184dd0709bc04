/**
 * Simulates random trees with expiry and operators. A tree that is done has booked each leaf once, and a saga that has
 * compensated has booked none.
 */
import type { Node } from "@devts/devts";
import { type App, mount } from "@devts/devts/define";
import {
  type AppReport,
  simulateApp,
  type SimulateAppOptions,
  type Simulation,
} from "@devts/devts/testing";
import type { PGlite } from "@electric-sql/pglite";
import { goBack } from "../_go_back.ts";
import { lean } from "../_lean.ts";
import { featuresOf, type Retention } from "./features.ts";
import {
  hasTimeout,
  leavesOf,
  pick,
  rootOf,
  shapeOf,
  type Tree,
  treeOf,
} from "./trees.ts";

const TREES = 10;
const HOUR = 3_600_000;

type Shop = App<ReturnType<typeof featuresOf>> & { readonly node: Node };
type Sim = Simulation<Shop, Service>;
type Action = (sim: Sim) => Promise<unknown>;

/** How the data is stored, and whether it goes back in time. */
export type Setting = "disks" | "copied disks" | "backups" | PGlite;

class Service implements Retention {
  readonly keep: number = pick([1_000, 5_000, HOUR]);
  readonly keepFailed: number = pick([2_000, 10_000, HOUR]);
  isDown = true;

  // deno-lint-ignore require-await -- the simulation delays `async` fakes
  async ask(_id: string, isFlaky: boolean): Promise<void> {
    if (isFlaky && this.isDown && Math.random() < 0.6) {
      throw new Error("the service is down");
    }
  }
}

/** Returns an action that applies a method to some of the runs or jobs in a state. */
function onSome(
  method: "cancel" | "remove" | "retry",
  feature: "roots" | "parts" | "sagas" | "tasks",
  state: "running" | "done" | "failed",
): [string, Action] {
  return [`${method} ${state} ${feature}`, async (sim) => {
    const all = await sim.request(
      "list",
      (app) => Array.fromAsync<{ id: string }>(app[feature].list(state)),
    );
    const some = all.filter(() => Math.random() < 0.7);
    await Promise.allSettled(some.map(({ id }) =>
      sim.request<unknown>(
        `${method} ${feature} ${id.length > 30 ? id.slice(-6) : id}`,
        (app) => app[feature][method](id),
        { attempts: 1 },
      )
    ));
  }];
}

const ACTIONS: readonly [[string, Action], ...[string, Action][]] = [
  onSome("cancel", "sagas", "running"),
  onSome("cancel", "sagas", "failed"),
  onSome("cancel", "roots", "failed"),
  onSome("cancel", "tasks", "running"),
  onSome("remove", "tasks", "failed"),
  onSome("remove", "tasks", "done"),
  onSome("remove", "sagas", "done"),
  onSome("remove", "parts", "done"),
  onSome("retry", "roots", "failed"),
  onSome("retry", "parts", "failed"),
  onSome("retry", "sagas", "failed"),
  onSome("retry", "tasks", "failed"),
  [
    "cancel a root",
    (sim) => sim.request("cancel r1", (app) => app.roots.cancel("r1")),
  ],
  [
    "retry all jobs",
    (sim) => sim.request("retry-all", (app) => app.tasks.retryAll()),
  ],
  [
    "seek",
    (sim) =>
      sim.request("seek", (app) => app.mirror.seek("start", { repeat: true })),
  ],
];

async function play(sim: Sim, setting: Setting): Promise<Tree[]> {
  const hasSql = typeof setting === "object";
  const trees = Array.from(
    { length: TREES },
    (_, n) => treeOf(`r${n + 1}`, 2, n % 4 === 0, hasSql),
  );
  // Beside the aimed actions, each seed has a few favourites that come again and again.
  const habits = [pick(ACTIONS), pick(ACTIONS), pick(ACTIONS)] as const;
  for (let n = 0; n < 20; n++) {
    sim.sleep(10_000 * Math.random() ** 2).then(() => pick(habits)[1](sim));
  }
  await Promise.all([
    setting === "backups" && goBack(sim, true),
    ...trees.map(async (tree) => {
      const { id } = tree;
      await sim.sleep(2_000 * Math.random());
      await sim.request(`start ${id}`, (app) => app.roots.start(tree, { id }));
    }),
  ]);
  await sim.sleep(4_000);
  sim.env.isDown = false;
  await repair(sim, trees.filter(({ isSaga }) => !isSaga));
  return trees;
}

/** Plays the support team. A saga that has compensated must start anew, so it is removed before its parent's retry. */
async function repair(sim: Sim, trees: readonly Tree[]): Promise<void> {
  const open = new Set(trees.filter((tree) => !hasTimeout(tree)));
  for (let round = 0; round < 3 || open.size > 0 && round < 60; round++) {
    for (const tree of round < 3 ? trees : open) {
      await sim.request(`repair ${tree.id}`, async (app) => {
        const { state = "done" } = await app.roots.get(tree.id) ?? {};
        if (state === "done" || state === "cancelled") open.delete(tree);
        if (state !== "failed") return;
        for await (const { id } of app.sagas.list("failed")) {
          await app.sagas.remove(id);
        }
        await app.roots.retry(tree.id, { restart: true });
      }, { attempts: 1 }).catch(() => {});
    }
    await sim.sleep(2_500);
  }
  for (const tree of open) {
    throw new Error(`no retry finishes ${tree.id}: ${shapeOf(tree)}`);
  }
}

async function audit(
  app: Shop,
  trees: readonly Tree[],
  db: PGlite | undefined,
  mayLose: boolean,
): Promise<void> {
  const { rows = [] } = await db?.query<{ leaf: string; n: number }>(
    "select leaf, sum(n)::int as n from cents group by leaf",
  ) ?? {};
  for (const tree of trees) {
    const { state = "missing" } = await app.roots.get(tree.id) ?? {};
    const fail = (text: string): never => {
      throw new Error(`${tree.id} is ${state}, and ${text}: ${shapeOf(tree)}`);
    };
    if (/running|blocked/.test(state) || state === "missing" && !mayLose) {
      fail("has not ended");
    }
    const booked = await app.ledger.get(tree.id).all();
    const allowed: unknown[] = state === "done"
      ? [1]
      : tree.isSaga
      ? [0]
      : [0, 1];
    for (const { id, kind } of leavesOf(tree)) {
      const n = booked[id] ?? rows.find(({ leaf }) => leaf === id)?.n ?? 0;
      if (!allowed.includes(n)) fail(`the ${kind} ${id} has booked ${n}`);
    }
  }
  for (const flow of [app.parts, app.sagas]) {
    for (const state of ["running", "blocked"] as const) {
      for await (const { id } of flow.list(state)) {
        throw new Error(`a child of ${rootOf(id)} is still ${state}: ${id}`);
      }
    }
  }
  const mirrored = await app.ledger.get("mirror").all();
  for await (const { data } of app.events.read({ follow: false })) {
    if (!mirrored[data.id]) throw new Error(`the mirror lacks ${data.id}`);
  }
}

export async function simulateCompositions(
  setting: Setting,
  more: Pick<
    SimulateAppOptions<never, never, never, never>,
    "seed" | "seeds" | "servers" | "log"
  >,
): Promise<AppReport> {
  const database = typeof setting === "object" ? setting : undefined;
  let end = 0;
  using _ = lean();
  return await simulateApp({
    ...more,
    database,
    ...setting === "copied disks" &&
      { faults: ["restore", "restore", "crash", "pause", "deploy"] },
    env: () => new Service(),
    async setup(node, { env, db }): Promise<Shop> {
      await db?.exec("create table if not exists cents (leaf text, n int)");
      const app = mount(node, featuresOf(env), { env: { ask: env.ask, db } });
      return { ...app, node };
    },
    actions: Object.fromEntries(ACTIONS),
    run: (sim) => play(sim, setting).finally(() => end = Date.now()),
    // No backoff is long here, and the failovers of a skip could hide work that is stuck.
    check: (app, { result, db }) =>
      Date.now() - end < HOUR &&
      audit(app, result, db, !database && setting !== "disks"),
  });
}
