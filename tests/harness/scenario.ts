import {
  type Scenario,
  simulate,
  type TimedFault,
} from "@devts/routing/testing";
import { LastNetwork } from "./picture.ts";
import { reportText, shortOf } from "./report.ts";
import { FROM, IS_SEARCH, rounds, testSeeds } from "./seeds.ts";

/** Interval between two lines of progress of a long run, in ms. */
const PROGRESS = 10_000;

/**
 * Registers a test that runs a scenario with several seeds in virtual time.
 *
 * A failing seed is reported with the shortest script that fails, the last events and the
 * command that repeats it. `PICTURE=run.svg` draws the network at the end of the last run.
 */
export function testScenario<A extends TimedFault>(
  file: string,
  title: string,
  scenario: Scenario<A>,
  usual: number,
): void {
  const run = async (from: number): Promise<void> => {
    const start = performance.now();
    const last = new LastNetwork();
    let reported = start;
    const report = await simulate(
      last.of(IS_SEARCH ? withoutPercentiles(scenario) : scenario),
      {
        seeds: rounds(usual),
        from,
        progress: ({ seeds }) => {
          if (performance.now() - reported < PROGRESS) return;
          reported = performance.now();
          // deno-lint-ignore no-console -- progress of a long run
          console.log(`${title}: ${seeds} of ${rounds(usual)} seeds`);
        },
      },
    );
    const { failure, missed, seeds } = report;
    const picture = Deno.env.get("PICTURE");
    const seed = failure?.seed ?? from + seeds - 1;
    if (picture !== undefined) {
      const note = failure === null ? "at its end" : shortOf(failure.error);
      const svg = last.svg(`${scenario.name}, seed ${seed}`, note);
      if (svg !== null) await Deno.writeTextFile(picture, svg);
    }
    const seconds = (performance.now() - start) / 1000;
    const command =
      `SEEDS=1 FROM=${seed} deno test -A ${file} --filter "${title}"`;
    const text = reportText(scenario.name, report, seconds, command);
    if (failure !== null || missed.length > 0) throw new Error(text);
    // deno-lint-ignore no-console -- the figures of a long run
    if (seeds > usual) console.log(text);
  };
  if (IS_SEARCH) {
    testSeeds(title, usual, run);
  } else {
    // One report has the figures of all seeds.
    Deno.test(title, () => run(FROM));
  }
}

/** Keeps only the limits that hold for each run. A search judges single runs, of which one in 100 may exceed a `p99`. */
function withoutPercentiles<A extends TimedFault>(
  scenario: Scenario<A>,
): Scenario<A> {
  const targets = Object.entries(scenario.targets ?? {}).map(([name, limits]) =>
    [name, { ...limits, p99: Infinity }] as const
  );
  return { ...scenario, targets: Object.fromEntries(targets) };
}
