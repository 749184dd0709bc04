/** Turns the successive views of a cluster into what the pages show. */
import type { ClusterView } from "../../cluster.ts";
import { type FeatureLine, featuresOf } from "./features.ts";
import { namesOf, plainName } from "./names.ts";
import { objectProblems } from "./object_problems.ts";
import { diagnose, type Diagnosis } from "./outages.ts";
import {
  damagedFiles,
  lostLinks,
  type Problem,
  type RecentTroubles,
  risenCounters,
  slowLinks,
  Troubles,
} from "./problems.ts";
import { Rates } from "./rates.ts";
import { serversOf } from "./servers.ts";
import {
  eventProblems,
  eventsIn,
  type EventSum,
  stateProblems,
  statesIn,
  type StateSum,
} from "./signals.ts";
import { type Finding, findingsOf } from "./trends.ts";
import { workProblems } from "./work_problems.ts";

/** Time from which a transient problem shows, in ms. */
const LASTING = 5_000;

/** The state of a cluster at one time. */
export interface Status extends Diagnosis {
  readonly cluster: ClusterView;
  /** `true` while a transient problem of the first view has neither ended nor lasted. */
  readonly isChecking: boolean;
  /** The names of the nodes with generated ids. */
  readonly names: ReadonlyMap<string, string>;
  readonly features: readonly FeatureLine[];
  readonly backlogs: readonly Finding[];
  readonly events: readonly EventSum[];
  readonly states: readonly StateSum[];
  readonly troubles: RecentTroubles;
  /** The events per second of each node, in the order of `cluster.nodes`. */
  readonly traffic: readonly Readonly<
    Record<"sent" | "received", number | null>
  >[];
}

export class Monitor {
  readonly #rates = new Rates();
  readonly #troubles = new Troubles();
  #states: readonly StateSum[] = [];
  /** The time at which each transient problem has appeared. */
  #since: ReadonlyMap<string, number> = new Map();
  #openedAt: number | null = null;

  /** `now` is in ms. */
  add(view: ClusterView, now: number): Status {
    const rates = this.#rates;
    rates.next(now);
    const names = namesOf(view.known ?? []);
    const cluster = serversOf(view, (id) => names.get(id) ?? plainName(id));
    const features = featuresOf(cluster, rates);
    const events = eventsIn(cluster, rates);
    const states = this.#states = statesIn(cluster, this.#states);
    const troubles = this.#troubles.add(cluster, now);
    const traffic = cluster.nodes.map(({ id, view }) => {
      const rateOf = (name: string): number | null =>
        view && rates.of([name, id], view.counters[name] ?? 0, view.uptime);
      return { sent: rateOf("sent"), received: rateOf("received") };
    });
    const problems = [
      ...damagedFiles(cluster),
      ...objectProblems(cluster, features),
      ...workProblems(cluster),
      ...lostLinks(cluster),
      ...slowLinks(cluster),
      ...eventProblems(events),
      ...stateProblems(states),
      ...risenCounters(troubles),
    ].sort((a, b) => Number(b.isSevere) - Number(a.isSevere));
    const { outages, others } = diagnose(cluster, problems);
    const backlogs = findingsOf(cluster);
    const lasting = this.#lasting(others, now);
    const openedAt = this.#openedAt ??= now;
    return {
      outages,
      others: lasting,
      isChecking: now - openedAt < LASTING &&
        [...this.#since.values()].includes(openedAt),
      cluster,
      names,
      features,
      backlogs,
      events,
      states,
      troubles,
      traffic,
    };
  }

  #lasting(problems: readonly Problem[], now: number): Problem[] {
    const before = this.#since;
    const since = this.#since = new Map<string, number>();
    return problems.filter(({ transient }) => {
      if (transient === undefined) return true;
      const time = before.get(transient) ?? now;
      since.set(transient, time);
      return now - time >= LASTING;
    });
  }
}
