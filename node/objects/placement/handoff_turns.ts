/**
 * A draining node hands its features off a few at a time, and serves the others meanwhile. Otherwise thousands of
 * partitions would close at once, and each call would wait until the last one has opened.
 */
import type { Clock } from "@devts/routing";
import { Slots } from "../../common/slots.ts";
import { settledWithin } from "../../drainer.ts";

/** Number of features whose partitions move at the same time. */
const AT_ONCE = 2;
/** Longest turn of a feature, in ms. Its methods may take long, or its storage. */
const MAX_TURN = 200;
/** Longest wait for a turn: in ms, and as a part of the time limit of the drain. */
const MAX_WAIT = 2_000;
const MAX_SHARE = 1 / 5;

/** The turns of each node. */
const turns = new WeakMap<object, Slots>();

/** Runs a handoff once it is its turn. `timeout` is that of the drain, in ms. */
export async function inHandoffTurn(
  node: object,
  clock: Clock,
  timeout: number,
  handOff: () => Promise<void>,
): Promise<void> {
  const slots = turns.getOrInsertComputed(node, () => new Slots(AT_ONCE));
  let started: Promise<void> | undefined;
  const start = (): Promise<void> => started ??= handOff();
  const turn = slots.run(() => settledWithin(clock, start(), MAX_TURN));
  await settledWithin(clock, turn, Math.min(MAX_WAIT, MAX_SHARE * timeout));
  await start();
}
