/** Finds the hosts that run devts 0.4.0. As owners, they load each key whole. */
import type { Scope } from "../../behaviours/scope.ts";
import { listed } from "../../common/options.ts";
import type { ExchangeEvents } from "../exchange.ts";
import type { SharedTable } from "./shared_table.ts";
import { nodeOf } from "./table.ts";

/** Time for which an answer is reused, in ms. */
const FRESH = 100;

/** The outdated hosts of a table. One that is out of reach counts as it did when it was last seen. */
export class OutdatedHosts {
  readonly #scope: Scope<ExchangeEvents>;
  readonly #table: SharedTable;
  readonly #find: () => ReadonlySet<string>;
  #nodes: readonly string[] = [];
  #checkAt = -Infinity;

  /** `find` returns the members that are known to be outdated. */
  constructor(
    scope: Scope<ExchangeEvents>,
    table: SharedTable,
    find: () => ReadonlySet<string>,
  ) {
    this.#scope = scope;
    this.#table = table;
    this.#find = find;
  }

  /** Returns true if a host is outdated. */
  has(host: string): boolean {
    return this.#current().includes(nodeOf(host));
  }

  /** Returns a clause that names them, or `null` if there are none. */
  describe(): string | null {
    const nodes = this.#current();
    return nodes.length === 0
      ? null
      : `devts 0.4.0 runs on ${listed(nodes)}; upgrade all servers`;
  }

  #current(): readonly string[] {
    const { clock, members, id } = this.#scope;
    if (clock.now() < this.#checkAt) return this.#nodes;
    this.#checkAt = clock.now() + FRESH;
    const outdated = this.#find();
    return this.#nodes = (this.#table.current?.hosts ?? []).map(nodeOf).filter((
      node,
    ) =>
      node !== id &&
      (members.has(node) ? outdated.has(node) : this.#nodes.includes(node))
    );
  }
}
