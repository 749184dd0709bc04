/**
 * The time in which a program is updated server by server, and only the first ones have a new behaviour.
 * The next server gets it after a health check of this one has succeeded. So this one must not wait for it.
 * That only matters where others run no stand-in: see `../coordination/stand_ins.ts`.
 */
import { Sleep } from "../common/sleep.ts";
import { listed } from "../common/options.ts";
import { internalsOf } from "./scope_internals.ts";
import type { Scope } from "./scope.ts";

/** Interval at which a node looks for others without the behaviour, in ms. */
const CHECK = 500;
/** Time in which a node that starts adds its behaviours, in ms. */
const START = 10_000;

/** The parts of a scope that do not depend on its events. */
type AnyScope = Pick<
  Scope,
  "clock" | "id" | "logger" | "members" | "name" | "signal"
>;

/** Names the nodes that a behaviour needs. */
export interface Needed {
  /** An event that all nodes with the behaviour handle. */
  readonly event: string;
  /** The ids of the nodes. Without them, any member can be one. */
  readonly ids: readonly string[] | undefined;
}

/** Returns those of the needed nodes that run without the behaviour, each in quotation marks. */
export function withoutIt(scope: AnyScope, { event, ids }: Needed): string {
  const others = [...internalsOf(scope).nodesWithout(event)]
    .filter((id) => ids?.includes(id) !== false);
  return listed(others.sort());
}

/**
 * Resolves as `ready` does, or once needed nodes have run without the behaviour for a while.
 *
 * @param isWaiting Returns true while the behaviour needs these nodes to be ready.
 */
export async function readyInRollout(
  scope: AnyScope,
  ready: Promise<void>,
  needed: Needed,
  isWaiting: () => boolean,
): Promise<void> {
  const { clock, signal } = scope;
  const nap = new Sleep();
  let isOver = false;
  const end = (): void => {
    isOver = true;
    nap.wake();
  };
  ready.then(end, end);
  let since = clock.now();
  while (!isOver && !signal.aborted) {
    await nap.take(clock, CHECK, signal);
    const others = withoutIt(scope, needed);
    if (others === "" || !isWaiting()) since = clock.now();
    if (isOver || signal.aborted || clock.now() - since < START) continue;
    const start = needed.ids ? "Start" : "If they should have it, start";
    scope.logger.warn(
      `cannot be used yet, as these nodes run without it: ${others}. ${start} them with this version of the application. If this server awaits a call of it before it reports ready, the deploy cannot go on: deploy node.use() first, and that call afterwards`,
    );
    return;
  }
  await ready;
}
