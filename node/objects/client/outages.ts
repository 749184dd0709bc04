/** Finds out whether too few servers run for a key, to say which ones are missing. */
import { setBounded } from "../../common/bounded.ts";
import { isMajority, majorityOf } from "../../common/majority.ts";
import { isAway } from "../../behaviours/members.ts";
import type { Scope } from "../../behaviours/scope.ts";
import type { ExchangeEvents } from "../peers/exchange.ts";

/** Number of nodes that have left whose times are remembered. */
const MAX_LEFT = 1_024;

/** Servers of which too few are in the cluster. */
export interface Lack {
  /** The ids of the missing ones. */
  readonly missing: readonly string[];
  /** Time since which they are no majority, in ms. */
  readonly since: number;
}

/** Knows since when nodes are away. */
export class Outages {
  readonly #scope: Scope<ExchangeEvents>;
  readonly #started: number;
  /** When members left that have not come back. */
  readonly #left = new Map<string, number>();

  constructor(scope: Scope<ExchangeEvents>) {
    this.#scope = scope;
    this.#started = scope.clock.now();
    scope.onSystem("join", ({ id }) => void this.#left.delete(id));
    scope.onSystem("leave", ({ member }) => {
      setBounded(this.#left, member.id, scope.clock.now(), MAX_LEFT);
    });
  }

  /** Returns the missing ones if no majority of some nodes is in the cluster, and otherwise `null`. */
  among(ids: readonly string[]): Lack | null {
    const missing = ids.filter((id) => isAway(this.#scope, id));
    const present = ids.length - missing.length;
    if (missing.length === 0 || isMajority(present, ids.length)) return null;
    const times = missing.map((id) => this.#left.get(id) ?? this.#started)
      .sort((a, b) => a - b);
    const since = times[ids.length - majorityOf(ids.length)] ?? this.#started;
    return { missing, since };
  }
}
