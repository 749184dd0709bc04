/**
 * Lets the tenants of a queue with `fair` take turns. Each has an order of its ready jobs, and the **ring** has the tenants
 * in the order of their turns. A tenant moves to its end when one of its jobs starts.
 *
 * A long queue bounds the ring, and **parks** further tenants. It finds them again in its index: see `long/tenant_index.ts`.
 */
import type { Entry } from "./entry.ts";
import { BY_TURN, Order } from "./order.ts";

/** The ready jobs of a tenant that are not blocked. Its horizon does not count cold jobs: 0 means none, and more means maybe. */
class Tenant extends Order<Entry> {
  readonly name: string;
  /** `true` while it waits outside the ring for a limit: see `group_limits.ts`. */
  isHeld = false;
  readonly #tenants: Tenants;

  constructor(name: string, tenants: Tenants) {
    super(BY_TURN);
    this.name = name;
    this.#tenants = tenants;
  }

  override add(entry: Entry): void {
    super.add(entry);
    this.#tenants.join(this);
  }

  override admit(entry: Entry): void {
    super.add(entry);
  }

  override forget(): void {
    super.forget();
    this.#tenants.dropIfEmpty(this);
  }
}

/** The tenants that are in the ring, are held, or have jobs in memory. */
export class Tenants {
  readonly ring = new Set<Tenant>();
  /** `true` if a tenant outside the ring may have ready jobs. */
  hasParked: boolean;
  /** Number of times that a tenant was parked. */
  parkings = 0;
  readonly #all = new Map<string, Tenant>();
  readonly #max: () => number;
  /** Iterates over the ring. A new iterator would have to skip all deleted entries again. */
  readonly #cursor = this.ring.values();
  #first: Tenant | undefined;

  /** `max` returns the length of the ring from which tenants are parked. It is finite if jobs may be cold. */
  constructor(max: () => number) {
    this.#max = max;
    this.hasParked = max() < Infinity;
  }

  /** The tenant whose turn it is. */
  get current(): Tenant | undefined {
    while (this.ring.size > 0) {
      const first = this.#first ??= this.#cursor.next().value;
      if (!first || !this.dropIfEmpty(first)) return first;
    }
    return undefined;
  }

  get(name: string): Tenant {
    const known = this.#all.get(name);
    if (known) return known;
    const tenant = new Tenant(name, this);
    tenant.horizon.cold = Number(this.hasParked);
    this.#all.set(name, tenant);
    return tenant;
  }

  /** Gives a tenant the last turn, unless it has one. */
  join(tenant: Tenant): void {
    if (this.ring.has(tenant)) return;
    if (this.ring.size < this.#max()) this.ring.add(tenant);
    else this.#park(tenant);
  }

  /** Ends the turn of a tenant. */
  served(name: string): void {
    const tenant = this.#all.get(name);
    if (tenant && this.#leave(tenant)) this.join(tenant);
  }

  /** Takes the turn of a tenant away until {@linkcode release}. */
  hold(name: string): void {
    const tenant = this.get(name);
    tenant.isHeld = true;
    this.#leave(tenant);
  }

  /** Gives a tenant that is held the last turn. */
  release(name: string): void {
    const tenant = this.#all.get(name);
    if (!tenant?.isHeld) return;
    tenant.isHeld = false;
    this.join(tenant);
  }

  /** Forgets a tenant that has no job in memory, and needs no turn. Returns true if so. */
  dropIfEmpty(tenant: Tenant): boolean {
    const isParked = !this.ring.has(tenant) && !tenant.isHeld;
    if (isParked ? tenant.length > 0 : tenant.total > 0) return false;
    this.#leave(tenant);
    this.#all.delete(tenant.name);
    return true;
  }

  /** Parks the tenants that the ring took while the queue was short. A search of the index may fill it to twice its limit. */
  trim(): void {
    for (const tenant of this.ring.values().drop(2 * this.#max())) {
      this.#park(tenant);
    }
  }

  /** Notes that all jobs are in memory. */
  becomeWhole(): void {
    this.hasParked = false;
    for (const tenant of this.#all.values()) {
      tenant.horizon.cold = 0;
      this.ring.add(tenant);
    }
  }

  #park(tenant: Tenant): void {
    this.hasParked = true;
    this.parkings++;
    this.#leave(tenant);
    this.dropIfEmpty(tenant);
  }

  #leave(tenant: Tenant): boolean {
    if (this.#first === tenant) this.#first = undefined;
    return this.ring.delete(tenant);
  }
}
