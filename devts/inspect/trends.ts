/** Keeps the sizes of backlogs over the last minutes, so that a dashboard shows their trend as soon as it opens. */
import type { Clock } from "@devts/routing";
import { listIn, numberIn, propertiesOf, textIn } from "@devts/node/internal";
import type { Backlog } from "./backlogs.ts";

/** Time for which samples are kept, and the shortest time between two, in ms. So there are at most 61. */
const SPAN = 600_000;
const MIN_GAP = 10_000;
/** Maximum number of backlogs in a sample. The smallest ones are left out. */
const MAX_BACKLOGS = 50;
/** Maximum length of the key of a backlog, in characters. */
const MAX_KEY = 200;

/** A backlog with its past. */
export interface Trend extends Backlog {
  /** Its earlier sizes, the oldest first, each with its age in ms. */
  readonly past: readonly (readonly [age: number, count: number])[];
}

/** The sizes of backlogs by their keys: none if it is empty, and `null` if it is unknown. */
type Sizes = ReadonlyMap<string, number | null>;

/** A sample as nodes exchange it. */
export interface Sample {
  /** In ms. */
  readonly age: number;
  readonly sizes: readonly (readonly [key: string, count: number | null])[];
}

/** A topic that does not answer has one backlog for all its consumers. */
function keyOf({ kind, name, consumer }: Backlog, isWhole = false): string {
  const key = JSON.stringify([kind, name, isWhole ? "" : consumer ?? ""]);
  return key.slice(0, MAX_KEY);
}

/** Returns the backlogs that are not known to be empty, the largest first. */
function largest(backlogs: readonly Backlog[]): Backlog[] {
  return backlogs.filter(({ count }) => count !== 0)
    .sort((a, b) => (b.count ?? 0) - (a.count ?? 0)).slice(0, MAX_BACKLOGS);
}

/** Returns the sample of the present backlogs. */
export function sampleOf(backlogs: readonly Backlog[]): Sample {
  const sizes = largest(backlogs).map((one) =>
    [keyOf(one), one.count] as const
  );
  return { age: 0, sizes };
}

/** The samples of the last ten minutes. */
export class Trends {
  readonly #clock: Pick<Clock, "now">;
  /** The oldest first. */
  #samples: { readonly at: number; readonly sizes: Sizes }[] = [];

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
  }

  /** Adds samples of any node, unless this one has others of about the same time. */
  add(samples: unknown): void {
    const now = this.#clock.now();
    for (const one of listIn(samples, SPAN / MIN_GAP + 1).map(propertiesOf)) {
      const at = now - Math.max(0, numberIn(one.age));
      if (this.#samples.some((old) => Math.abs(old.at - at) < MIN_GAP)) {
        continue;
      }
      const sizes = listIn(one.sizes, MAX_BACKLOGS).map((pair) => {
        const [key, count] = listIn(pair, 2);
        const size = count === null ? null : Math.max(0, numberIn(count));
        return [textIn(key, MAX_KEY), size] as const;
      });
      this.#samples.push({ at, sizes: new Map(sizes) });
    }
    this.#samples = this.#recent().sort((a, b) => a.at - b.at);
  }

  all(): Sample[] {
    const now = this.#clock.now();
    return this.#recent().map(({ at, sizes }) => ({
      age: Math.round(now - at),
      sizes: [...sizes],
    }));
  }

  /** Returns the backlogs that are not known to be empty, each with its past. */
  of(backlogs: readonly Backlog[]): Trend[] {
    const now = this.#clock.now();
    const samples = this.#recent();
    return largest(backlogs).map((backlog) => {
      const [key, whole] = [keyOf(backlog), keyOf(backlog, true)];
      const past = samples.filter(({ sizes }) => sizes.get(whole) !== null)
        .map(({ at, sizes }) =>
          [Math.round(now - at), sizes.get(key) ?? 0] as const
        );
      return { ...backlog, past };
    });
  }

  #recent(): { readonly at: number; readonly sizes: Sizes }[] {
    const now = this.#clock.now();
    return this.#samples.filter(({ at }) => now - at <= SPAN);
  }
}
