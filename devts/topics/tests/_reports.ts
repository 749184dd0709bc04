/** Plays the workers of the consumer "index" at a head without a cluster. */
import { assert } from "@std/assert";
import {
  type Failure,
  type Grant,
  readTasks,
  type Rejection,
  type Report,
} from "../messages.ts";
import type { ConsumerStats } from "../types.ts";
import { type HeadParts, HeadWorld, partOf } from "./_log_simulation.ts";

type Fields = Pick<Report, "turn"> & Partial<Report>;

/** The fields of a report whose handlers have neither used `once` nor been stopped. */
export const QUIET = {
  node: "a",
  commits: [],
  begun: [],
  stopped: [],
  isAborting: false,
} satisfies Partial<Report>;

/** The session in the last answer of a head. */
const sessions = new WeakMap<HeadWorld, number>();

/** Returns a head with a message for each of some keys. */
export function headWith(parts: HeadParts, ...keys: string[]): HeadWorld {
  const world = new HeadWorld(parts, 1);
  for (let at = 0; at < keys.length; at += 500) {
    world.append(partOf(keys.slice(at, at + 500)));
  }
  return world;
}

/** Sends a report. */
export function exchange(
  world: HeadWorld,
  fields: Fields,
): Promise<Grant | Rejection | undefined> {
  return world.clock.settle(world.call((head) =>
    head.exchange({
      ...{ consumer: "index", from: "start", worker: "a/1", isNew: false },
      ...{ done: [], failed: [], held: [], want: 10, slots: 10, lease: 30_000 },
      ...{ fence: 2_000, isBlocking: false, session: sessions.get(world) ?? 0 },
      ...QUIET,
      ...fields,
    })
  ));
}

/** Does the same, and resolves to the positions that the worker gets. */
export async function report(
  world: HeadWorld,
  fields: Fields,
): Promise<number[]> {
  const grant = await exchange(world, fields);
  assert(typeof grant === "object");
  sessions.set(world, grant.session);
  return readTasks(grant.tasks).map(({ position }) => position);
}

export function failure(position: number, delay: number | null): Failure {
  return { position, attempts: 1, error: "poison", delay };
}

export async function statsOf(world: HeadWorld): Promise<ConsumerStats> {
  const { consumers: [index] } = await world.clock.settle(world.head.stats());
  assert(index);
  return index;
}
