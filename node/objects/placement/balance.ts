/**
 * A queue or a topic has a single partition, so a hash would put several on one server and none on another. Instead,
 * each goes to the server that owns the fewest, and stays there until a move makes the shares more even.
 *
 * Names such as `orders-0` and `orders-1` form a **family**, which splits one load. So each family is spread first.
 *
 * Nodes do not negotiate: all compute the same plan from the tables. They may have different features, so the plan
 * for a feature counts only those that all its servers have. Otherwise two nodes could hand it back and forth.
 */

/** Maximum number of moves in a plan. The next plan has further ones. */
const MAX_MOVES = 32;
/** A feature of the same family counts as this many others. */
const FAMILY_WEIGHT = 1e6;

/** The placement of a feature with a single partition. All strings are ids of nodes. */
export interface Placed {
  /** Empty if it has none. */
  readonly owner: string;
  /** The servers that have the feature, answer, and do not drain, sorted. */
  readonly servers: readonly string[];
  /** Those of them that can own it. In a tie, the first one does. */
  readonly candidates: readonly string[];
}

interface Feature extends Placed {
  readonly name: string;
  readonly family: string;
}

/** The number of features that each node owns. */
class Shares {
  readonly #all = new Map<string, number>();
  readonly #families = new Map<string, Map<string, number>>();

  constructor(features: readonly Feature[]) {
    for (const feature of features) this.add(feature, feature.owner, 1);
  }

  add({ family }: Feature, node: string, count: number): void {
    const relatives = this.#families.getOrInsertComputed(
      family,
      () => new Map(),
    );
    for (const counts of [this.#all, relatives]) {
      counts.set(node, (counts.get(node) ?? 0) + count);
    }
  }

  /** Returns the candidate with the smallest share, or an empty string. */
  bestFor(feature: Feature): string {
    return feature.candidates.reduce(
      (best, node) =>
        this.#of(feature, node) < this.#of(feature, best) ? node : best,
      feature.candidates[0] ?? "",
    );
  }

  /** Returns a positive number if a move makes the shares more even. */
  gainOf(feature: Feature, to: string): number {
    return this.#of(feature, feature.owner) - FAMILY_WEIGHT - 1 -
      this.#of(feature, to);
  }

  #of({ family }: Feature, node: string): number {
    return FAMILY_WEIGHT * (this.#families.get(family)?.get(node) ?? 0) +
      (this.#all.get(node) ?? 0);
  }
}

/** The features of one node that have a single partition. */
export class Balance {
  /** Are called after each change. */
  readonly followers: Set<() => void> = new Set();
  readonly #features = new Map<string, Feature>();
  /** For each set of servers, the next owners of its features. */
  readonly #plans = new Map<string, ReadonlyMap<string, string>>();

  /** Notes the state of a feature; `null` if it has ended. */
  update(name: string, placed: Placed | null): void {
    const feature = placed && { ...placed, name, family: familyOf(name) };
    if (
      JSON.stringify(feature) ===
      JSON.stringify(this.#features.get(name) ?? null)
    ) return;
    if (feature) this.#features.set(name, feature);
    else this.#features.delete(name);
    this.#plans.clear();
    for (const follower of this.followers) follower();
  }

  /** Returns the node that should own a feature, or an empty string. */
  ownerOf(name: string): string {
    const feature = this.#features.get(name);
    if (!feature) return "";
    const key = JSON.stringify(feature.servers);
    const plan = this.#plans.get(key) ?? this.#plan(feature.servers);
    this.#plans.set(key, plan);
    return plan.get(name) ?? feature.owner;
  }

  #plan(servers: readonly string[]): ReadonlyMap<string, string> {
    const counted = [...this.#features.values()]
      .filter((feature) =>
        servers.every((node) => feature.servers.includes(node))
      )
      .sort((a, b) => a.name < b.name ? -1 : 1);
    // After a failure, some features still list the failed server. They need a new owner, too.
    const vacant = counted.filter(({ owner, candidates }) =>
      !servers.includes(owner) || !candidates.includes(owner)
    );
    const isOwn = (feature: Feature): boolean =>
      feature.servers.length === servers.length;
    return vacant.some(isOwn)
      ? planClaims(counted, vacant, servers)
      : planMoves(counted, counted.filter(isOwn));
  }
}

function planClaims(
  counted: readonly Feature[],
  vacant: readonly Feature[],
  servers: readonly string[],
): Map<string, string> {
  const shares = new Shares(counted);
  return new Map(vacant.map((feature) => {
    const candidates = feature.candidates.filter((node) =>
      servers.includes(node)
    );
    const owner = shares.bestFor({ ...feature, candidates });
    shares.add(feature, owner, 1);
    return [feature.name, owner];
  }));
}

function planMoves(
  counted: readonly Feature[],
  movable: readonly Feature[],
): Map<string, string> {
  const [present, planned] = [new Shares(counted), new Shares(counted)];
  const moves = new Map<string, string>();
  while (moves.size < MAX_MOVES) {
    let best: { feature: Feature; to: string; gain: number } | undefined;
    for (const feature of movable) {
      const to = planned.bestFor(feature);
      const gain = planned.gainOf(feature, to);
      // A move must help even if the others fail.
      const helps = gain > (best?.gain ?? 0) && present.gainOf(feature, to) > 0;
      if (helps && !moves.has(feature.name)) best = { feature, to, gain };
    }
    if (!best) break;
    planned.add(best.feature, best.feature.owner, -1);
    planned.add(best.feature, best.to, 1);
    moves.set(best.feature.name, best.to);
  }
  return moves;
}

/** Returns a name without its numbers. */
function familyOf(name: string): string {
  return name.replaceAll(/\d+/g, "");
}
