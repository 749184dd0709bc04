import type { ClusterView } from "../cluster.ts";

type View = NonNullable<ClusterView["nodes"][number]["view"]>;

/** The earlier views of the cluster, from which the page computes rates. */
export interface PageHistory {
  /** `true` once there are rates. */
  readonly hasRates: boolean;
  /** Returns by how much a counter of a node has risen per second since the last view. */
  rateOf(id: string, view: View, counter: string): number;
  /** Returns how many events of a name a node has sent per second since the last view. */
  eventRate(id: string, view: View, name: string, sent: number): number;
  /** Keeps a view for the rates of the next one. */
  remember(cluster: ClusterView): void;
}

/** Creates an empty history. */
export function pageHistory(): PageHistory {
  interface Before {
    readonly uptime: number;
    readonly counters: { readonly [name: string]: number };
    readonly events: ReadonlyMap<string, number>;
  }
  let before = new Map<string, Before>();

  function rate(id: string, uptime: number, value: number, old = 0): number {
    const last = before.get(id);
    if (last === undefined || uptime <= last.uptime) return 0;
    return Math.max(0, value - old) * 1_000 / (uptime - last.uptime);
  }

  return {
    get hasRates() {
      return before.size > 0;
    },
    rateOf(id, { uptime, counters }, counter) {
      const old = before.get(id)?.counters[counter];
      return rate(id, uptime, counters[counter] ?? 0, old);
    },
    eventRate: (id, { uptime }, name, sent) =>
      rate(id, uptime, sent, before.get(id)?.events.get(name)),
    remember({ nodes }) {
      before = new Map(
        nodes.flatMap(({ id, view }) =>
          view === null ? [] : [[id, {
            uptime: view.uptime,
            counters: view.counters,
            events: new Map(view.events.map(({ name, sent }) => [name, sent])),
          }]]
        ),
      );
    },
  };
}
