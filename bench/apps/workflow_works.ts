/** The workloads of `bench:apps` that run workflows. The servers check each result. */
import { CALLERS, meanOfMedians, shareOf, spread, timed } from "./servers.ts";
import type { Work } from "./work.ts";

const STEPS = 10;

/** Many runs at a time, and a single one. */
export const WORKFLOW_WORKS: readonly Work[] = [
  {
    name: "workflows",
    title: "workflow of 10 steps, 64 at a time",
    figure: "CPU",
    groups: ["postgres"],
    warmUp: 2_400,
    prepare: ({ servers }) =>
      Promise.resolve((count) =>
        timed(() =>
          Promise.all(
            servers.map((server, i) =>
              server.ask("run", {
                runs: shareOf(count, i, servers),
                width: shareOf(CALLERS, i, servers),
                steps: STEPS,
              })
            ),
          )
        )
      ),
  },
  {
    name: "workflow-latency",
    title: "workflow of 10 steps, alone",
    figure: "latency",
    groups: ["postgres"],
    warmUp: 36,
    pace: 45,
    prepare: ({ servers }) =>
      Promise.resolve((count) =>
        meanOfMedians(servers, "run", {
          runs: Math.ceil(count / servers.length),
          width: 1,
          steps: STEPS,
        })
      ),
  },
  family("parallel", "at once"),
  family("serial", "in a row"),
];

function family(order: string, how: string): Work {
  return {
    name: `children-${order}`,
    title: `10 children ${how}, 64 at a time`,
    figure: "CPU",
    groups: ["postgres"],
    warmUp: 600,
    size: 200,
    prepare: ({ servers }) =>
      Promise.resolve((count) =>
        timed(() => spread(servers, "families", count, { order }))
      ),
  };
}
