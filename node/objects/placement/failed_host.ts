/**
 * A host whose storage has not opened is still a member, and refuses each call at once. Nobody would suspect it, so it
 * would keep the partitions of its last run.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import { SUSPECT, writeName } from "../wire/object_messages.ts";

/** Interval at which it tells the others, as a message can be lost or too early, in ms. */
const INTERVAL = 1_000;

/** Makes the other hosts ping this one. They count it as down until it answers. */
export function reportFailedHost(
  scope: Scope<ExchangeEvents>,
  exchange: Exchange,
): void {
  const { id, members, clock, signal } = scope;
  let isRunning = false;
  const run = async (): Promise<void> => {
    if (isRunning) return;
    isRunning = true;
    // Without members, no timer may keep the process alive.
    while (members.size > 0 && !signal.aborted) {
      exchange.tellAll(SUSPECT, (to) => writeName(to, id));
      await pause(clock, INTERVAL, signal);
    }
    isRunning = false;
  };
  if (!signal.aborted) scope.onSystem("join", () => void run());
  run();
}
