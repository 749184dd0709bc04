/** Ranks the hosts that can own a partition: by its hash, or by the balance if the feature has no other partition. */
import { perNode } from "../../behaviours/scope_internals.ts";
import { Balance } from "./balance.ts";
import type { Placement, PlacementContext } from "./placement.ts";
import { nodeOf, type PartitionEntry } from "./table.ts";

const balanceOf = perNode(() => new Balance());

export class OwnerRanking {
  readonly #context: PlacementContext;
  readonly #placement: Placement;
  readonly #balance: Balance | null;

  /** `onChange` is called if other features may have changed the ranking. */
  constructor(
    context: PlacementContext,
    placement: Placement,
    onChange: () => void,
  ) {
    const { scope, times } = context;
    this.#context = context;
    this.#placement = placement;
    this.#balance = times.partitions === 1 ? balanceOf(scope) : null;
    if (!this.#balance || scope.signal.aborted) return;
    this.#balance.followers.add(onChange);
    scope.signal.addEventListener("abort", () => {
      this.#balance?.followers.delete(onChange);
      this.#balance?.update(scope.name, null);
    });
  }

  /** Returns the hosts that can own a partition, the preferred one first. */
  of(n: number, entry: PartitionEntry): readonly string[] {
    const hosts = this.#byHash(n, entry);
    if (!this.#balance) return hosts;
    this.report();
    const node = this.#balance.ownerOf(this.#context.scope.name);
    const first = hosts.find((host) => nodeOf(host) === node);
    return first ? [...new Set([first, ...hosts])] : hosts;
  }

  /** Reports the owner of this feature and its candidates to the balance. */
  report(): void {
    const { scope, hosts, table: { current } } = this.#context;
    const entry = current?.partitions[0];
    if (!this.#balance || !entry || scope.signal.aborted) return;
    const placement = this.#placement;
    const serves = (host: string): boolean =>
      host === placement.self
        ? !scope.draining.aborted
        : hosts.stays(host) && placement.isAlive(host) &&
          !hosts.standIns.has(nodeOf(host));
    const servers = current.hosts.filter(serves).map(nodeOf).sort();
    const candidates = this.#byHash(0, entry).filter(serves).map(nodeOf);
    this.#balance.update(
      scope.name,
      { owner: nodeOf(entry.owner), servers, candidates },
    );
  }

  #byHash(n: number, entry: PartitionEntry): readonly string[] {
    const candidates = this.#placement.candidates(n, entry);
    return this.#placement.ownersFor?.(candidates) ?? candidates;
  }
}
