/**
 * Compares the CPU time of two versions, whose difference is smaller than the noise of a machine.
 *
 * The speed of a machine changes within a second, so the versions alternate in short slices with the same
 * number of messages. The speed of a process depends on what its compiler has chosen, so each turn starts
 * new processes.
 */
import { type Estimate, estimate, fitting } from "../report/figures.ts";
import { Contestant, inTime, rotated, type Work } from "./measure.ts";
import type { Peer } from "./peer.ts";

/** The CPU time of the later version, divided by that of the earlier one. */
export interface Comparison {
  readonly work: Work;
  readonly publisher: Estimate;
  readonly subscribers: Estimate;
  readonly all: Estimate;
}

/** CPU time in ms. */
type Times = readonly [publisher: number, subscribers: number];

const TURNS = 15;
/** Approximate duration of a slice, in ms. */
const SLICE = 50;
/** Number of slices of each version: in each of the two parts of a warm-up, and in a measurement. */
const WARM_UP = 10;
const SLICES = 40;

/**
 * Measures a workload on two versions.
 *
 * @throws {Error} If a version loses or changes a message.
 */
export async function compare(
  work: Work,
  peers: readonly [earlier: Peer, later: Peer],
  progress: (text: string) => void,
): Promise<Comparison> {
  const publisher: number[] = [];
  const subscribers: number[] = [];
  const all: number[] = [];
  for (let turn = 0; turn < TURNS; turn++) {
    const [earlier, later] = await takeTurn(work, peers, turn);
    const ratio = (later[0] + later[1]) / (earlier[0] + earlier[1]);
    publisher.push(later[0] / earlier[0]);
    subscribers.push(later[1] / earlier[1]);
    all.push(ratio);
    progress(`turn ${turn + 1} of ${TURNS}: ${ratio.toFixed(2)}`);
  }
  return {
    work,
    publisher: estimate(publisher),
    subscribers: estimate(subscribers),
    all: estimate(all),
  };
}

/** Starts both versions, and returns their CPU time for the same messages. */
async function takeTurn(
  work: Work,
  peers: readonly [Peer, Peer],
  turn: number,
): Promise<readonly [earlier: Times, later: Times]> {
  await using stack = new AsyncDisposableStack();
  const earlier = stack.use(new Contestant(peers[0], work));
  const later = stack.use(new Contestant(peers[1], work));
  const both = rotated([earlier, later], turn);
  for (const one of both) {
    await inTime(one.start());
    await inTime(one.warmUp({ duration: SLICE }));
  }
  const alternate = async (slices: number, count: number): Promise<void> => {
    for (let slice = 0; slice < slices; slice++) {
      for (const one of rotated(both, slice)) await inTime(one.takeTurn(count));
    }
  };
  await alternate(WARM_UP, earlier.result().count);
  // The compiler has made it faster.
  const count = fitting(earlier.result().medians.rate ?? 1, SLICE);
  await alternate(WARM_UP, count);
  const before = [earlier.cpu, later.cpu] as const;
  await alternate(SLICES, count);
  return [since(before[0], earlier), since(before[1], later)];
}

function since(before: Times, { cpu }: Contestant): Times {
  return [cpu[0] - before[0], cpu[1] - before[1]];
}

/** Formats comparisons as Markdown. */
export function comparisonTable(
  commit: string,
  comparisons: readonly Comparison[],
): string {
  const cell = ({ mean, low, high }: Estimate): string =>
    `${mean.toFixed(3)} (${low.toFixed(2)} to ${high.toFixed(2)})`;
  return [
    `CPU time of this checkout, divided by that of ${commit}: the mean of all turns, and its 95 % interval.`,
    "",
    "| workload | all processes | publisher or client | subscribers or server |",
    "| --- | ---: | ---: | ---: |",
    ...comparisons.map(({ work, all, publisher, subscribers }) =>
      `| ${work.name} | ${
        [all, publisher, subscribers].map(cell).join(" | ")
      } |`
    ),
  ].join("\n");
}
