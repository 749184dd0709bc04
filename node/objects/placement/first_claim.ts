/**
 * Servers often start together. If each claimed the partitions of a new table at once, the first would open them all,
 * only to hand most of them off. So on a database, the host that joins last makes the **first claim** for all, and names
 * the preferred owner of each partition in it. To those hosts, that is an ordinary handoff.
 */
import { internalsOf } from "../../behaviours/scope_internals.ts";
import type { DatabaseConnection } from "../../database/connection.ts";
import type { PlacementContext } from "./placement.ts";
import { nodeOf, type ObjectTable } from "./table.ts";

/** Time after the last change of a new table from which a host waits for no other one, in ms. */
const PATIENCE = 2_000;

/** Decides when this host claims the partitions of a new table. */
export class FirstClaim {
  readonly #context: PlacementContext;
  readonly #self: string;
  readonly #connection: DatabaseConnection;
  /** The number of the table, and the time at which this host stops waiting for others, in ms. */
  #number = 0;
  #until = 0;

  constructor(
    context: PlacementContext,
    connection: DatabaseConnection,
    self: string,
  ) {
    this.#connection = connection;
    this.#context = context;
    this.#self = self;
  }

  /** Returns true if the table is new, and another host has joined later, or is about to. */
  isLeftToAnother({ number, partitions, hosts: all }: ObjectTable): boolean {
    const { scope, hosts } = this.#context;
    if (partitions[0]?.epoch !== 0 || scope.draining.aborted) return false;
    const now = scope.clock.now();
    if (number !== this.#number) this.#until = now + PATIENCE;
    this.#number = number;
    if (now >= this.#until) return false;
    const last = all.findLast((one) => one === this.#self || hosts.stays(one));
    if (last !== this.#self) return true;
    const joined = all.map(nodeOf);
    return [...scope.members.keys()].some((id) =>
      !joined.includes(id) && hosts.liveness.has(id) &&
      this.#connection.ownsKeys(id) && internalsOf(scope).handles(id, "m")
    );
  }
}
