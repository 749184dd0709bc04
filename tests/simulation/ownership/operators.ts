/** Operators who cancel, retry and remove the members of a tree, mostly just as something happens in it. */
import type { Simulation } from "@devts/devts/testing";
import { pick } from "../compositions/trees.ts";
import type { App, Flow } from "./features.ts";
import { type Part, type Run, type Theme, walk } from "./trees.ts";
import type { World } from "./world.ts";

export type Sim = Simulation<App, World>;
type Move = "cancel" | "retry" | "retryAll" | "remove";

const MOVES: Readonly<Record<Theme, readonly [Move, ...Move[]]>> = {
  outage: ["retry", "retry", "retry", "retryAll"],
  cancel: ["cancel", "cancel", "cancel", "retry"],
  anything: [
    "cancel",
    "cancel",
    "retry",
    "retry",
    "retryAll",
    "remove",
    "remove",
  ],
};

export function flowOf(app: App, id: string): Flow {
  return id.includes("_") ? app.children : app.roots;
}

/** Starts a tree, and resolves once its operators have had their time. */
export async function operate(
  sim: Sim,
  tree: Run,
  theme: Theme,
): Promise<void> {
  const { env: world } = sim;
  const members = Array.from(walk(tree), ([part]) => part);
  function act(): Promise<unknown> {
    const move = pick(MOVES[theme]);
    const known = members.filter((one) => isTarget(world, move, one));
    const part = known[Math.floor(known.length * Math.random())] ?? tree;
    return sim.request(
      `${move} ${part.id}`,
      (app) => make(app, world, move, part),
      { attempts: 1 },
    ).catch(() => {});
  }

  let left = pick([0, 1, 1, 2, 3]);
  const { onEntry } = world;
  world.onEntry = (entry) => {
    onEntry(entry);
    const isOwn = members.some(({ id }) => id === entry.id);
    const share = entry.verb === "fails" ? 0.4 : 0.12;
    if (!isOwn || left === 0 || Math.random() > share) return;
    left--;
    sim.sleep(pick([0, 20, 200, 1_000]) * Math.random()).then(act);
  };
  await sim.sleep(1_000 * Math.random());
  const { id } = tree;
  await sim.request(`start ${id}`, (app) => app.roots.start(tree, { id }));
  await sim.sleep(5_000);
  // These meet trees that have failed.
  while (left > 0) {
    left--;
    await act();
    await sim.sleep(1_500 * Math.random());
  }
}

/** Returns true if a move would probably change a member. */
function isTarget(world: World, move: Move, { id, kind }: Part): boolean {
  if (kind !== "run" && kind !== "job") return false;
  if (move === "retry") {
    return world.has(id, "fails", "rejects with its own failure");
  }
  return world.has(id, "starts", "begins") && !world.has(id, "works");
}

async function make(
  app: App,
  world: World,
  move: Move,
  { id, kind }: Part,
): Promise<unknown> {
  if (move === "retryAll") return await app.tasks.retryAll();
  const attempts = world.all(id, "begins");
  const [feature, key] = kind === "run"
    ? [flowOf(app, id), id]
    : [app.tasks, attempts.at(-1)?.detail ?? ""];
  const { state } = await feature.get(key) ?? {};
  if (!state) return;
  if (move === "retry") {
    const isRetried = await feature.retry(key) && state === "failed";
    return isRetried && world.note(id, "is retried", `${attempts.length}`);
  }
  if (move === "cancel") {
    world.note(id, "may be cancelled", state);
    await feature.cancel(key);
    return world.note(id, "is cancelled", state);
  }
  world.note(id, "may be removed", state);
  await feature.remove(key).catch(() => world.note(id, "is not removed"));
}
