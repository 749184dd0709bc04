/** Removes hosts from the table that have been down for long. */
import type { PlacementContext } from "./placement.ts";
import type { ObjectTable } from "./table.ts";

/** Knows since when hosts are down. */
export class AbsentHosts {
  readonly #context: Pick<PlacementContext, "scope" | "table">;
  readonly #limit: number;
  readonly #isPresent: (host: string) => boolean;
  #since: ReadonlyMap<string, number> = new Map();

  /** `limit` is the time for which a host may be absent, in ms. */
  constructor(
    context: Pick<PlacementContext, "scope" | "table">,
    limit: number,
    isPresent: (host: string) => boolean,
  ) {
    this.#context = context;
    this.#limit = limit;
    this.#isPresent = isPresent;
  }

  /** Removes the hosts whose time is over, if enough are left for all replicas. */
  async remove({ hosts, copies }: ObjectTable): Promise<void> {
    const { scope, table } = this.#context;
    const now = scope.clock.now();
    const absent = hosts.filter((host) => !this.#isPresent(host))
      .map((host) => [host, this.#since.get(host) ?? now] as const);
    this.#since = new Map(absent);
    const gone = absent.filter(([, since]) => now - since > this.#limit)
      .map(([host]) => host);
    if (gone.length === 0 || hosts.length - gone.length < copies) return;
    await table.change((current) => {
      const left = current?.hosts.filter((host) => !gone.includes(host)) ?? [];
      const isRight = current && left.length < current.hosts.length &&
        left.length >= current.copies;
      return isRight ? { ...current, hosts: left } : null;
    });
  }
}
