/**
 * Keeps a call that crashes its owner from taking down each server in turn. Owners also change for other reasons, such as a
 * paused database. So a call is only given up once two of its owners have **exited**: they have restarted, or stay silent
 * for longer than most network partitions last.
 */
import { epochOf } from "@devts/routing/internal";
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import type { Member } from "../../types.ts";
import type { Exchange } from "../peers/exchange.ts";
import { MISSED } from "../wire/object_messages.ts";

/** Number of owners that may exit during a call. */
export const MAX_EXITS = 2;
/** Shortest time of silence after which an owner counts as exited, and the interval at which it is asked, in ms. */
const SILENCE = 10_000;
const INTERVAL = 250;

/** The runs of nodes that were lost or replaced before they answered a call, by their ids and start times. */
export type LostOwners = Map<string, Member>;

/** Adds an owner, unless it is there. */
export function addLost(lost: LostOwners, owner: Member): void {
  lost.set(`${owner.id} ${epochOf(owner.incarnation)}`, owner);
}

/** Finds out which lost owners have exited. */
export class ExitCheck {
  readonly #scope: Pick<Scope, "members" | "clock" | "signal">;
  readonly #exchange: Exchange;
  /** The questions under way, which the calls of an owner share. */
  readonly #questions = new Map<string, Promise<boolean>>();

  constructor(
    scope: Pick<Scope, "members" | "clock" | "signal">,
    exchange: Exchange,
  ) {
    this.#scope = scope;
    this.#exchange = exchange;
  }

  /** Resolves to false as soon as one of the owners answers, and removes that one. `timeout` is that of the call, in ms. */
  async haveExited(lost: LostOwners, timeout: number): Promise<boolean> {
    const silence = Math.max(SILENCE, Math.round(timeout / 3));
    const answered = Promise.withResolvers<void>();
    const all = Promise.all(Array.from(lost, async ([name, owner]) => {
      const question = `${name} ${silence}`;
      const runs = this.#questions.getOrInsertComputed(
        question,
        () =>
          this.#runs(owner, silence).finally(() =>
            this.#questions.delete(question)
          ),
      );
      if (!await runs) return;
      lost.delete(name);
      answered.resolve();
    }));
    await Promise.race([all, answered.promise]);
    return lost.size >= MAX_EXITS;
  }

  async #runs({ id, incarnation }: Member, silence: number): Promise<boolean> {
    const { clock, members, signal } = this.#scope;
    const isReplaced = (): boolean =>
      epochOf(members.get(id)?.incarnation ?? incarnation) !==
      epochOf(incarnation);
    const end = clock.now() + silence;
    while (clock.now() < end && !isReplaced() && !signal.aborted) {
      const answer = await this.#exchange.ask(
        id,
        MISSED,
        () => {},
        4 * INTERVAL,
      );
      if (answer) return !isReplaced();
      await pause(clock, INTERVAL, signal);
    }
    return false;
  }
}
