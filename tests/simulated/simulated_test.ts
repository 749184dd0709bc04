/** Clusters in virtual time, with faults. Each test runs a few seeds, or more with `SEEDS=1000`. */
import { assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { simulateStore } from "@devts/node/testing";
import {
  type Scenario,
  simulate,
  type TimedFault,
} from "@devts/routing/testing";
import { testScenario } from "../harness/scenario.ts";
import { rounds, testSeeds } from "../harness/seeds.ts";
import { churn } from "./churn.ts";
import { crash } from "./crash.ts";
import { deliveries, leaving } from "./deliveries.ts";
import { fates, forgetting } from "./fates.ts";
import { few } from "./few.ts";
import { graphs } from "./graphs.ts";
import { attackNeighbour } from "./hostile_neighbour.ts";
import { joining } from "./join.ts";
import { messages } from "./messages.ts";
import { nodes } from "./nodes.ts";
import { partition } from "./partition.ts";
import { type Parts, partsOf, ROUTERS } from "./parts.ts";
import { stalls } from "./stalls.ts";
import { large } from "./large.ts";
import { many } from "./many.ts";
import { faultsOf, storeScenario } from "./stores.ts";
import { CUTS, cutTransfer } from "./stream_cuts.ts";

/** Registers a test of a scenario with a router and a membership. */
function test<A extends TimedFault>(
  title: string,
  make: (parts: Parts) => Scenario<A>,
  { router = "peer", membership = "swim", seeds = 1 },
): void {
  testScenario(
    "tests/simulated/simulated_test.ts",
    `${title}, ${router}Router(), ${membership}()`,
    make(partsOf(router, membership)),
    seeds,
  );
}

const RELAYING = ["hop", "path", "map", "gossip"];
const ALL = ["peer", ...RELAYING];
/** True if `SEEDS` is set to more than a quick test. Networks have their full size then. */
const isLong = rounds(1) > 1;

test("all nodes learn that one of 50 crashed, at 10 % loss", crash, {});
test("all nodes learn that one of 2 to 5 crashed", few, {});
test("50 nodes that start within a second find each other", joining, {});
test("nodes that stall for 1 s are not declared failed", stalls, { seeds: 1 });
test("a cluster has one view after a partition of 60 s", partition, {});
for (const router of RELAYING) {
  test("a broadcast reaches each node of any graph once", graphs, {
    router,
    seeds: 2,
  });
  test(
    "no payload is lost without a report while links change 20 times a second",
    churn,
    { router, seeds: 3 },
  );
}
test(
  "a broadcast reaches all connected nodes after 30 % of a large network crash",
  (parts) => large(parts, isLong ? 1_000 : 100),
  { router: "gossip", membership: "heartbeat", seeds: 1 },
);
test(
  "many nodes find each other, and notice a crash",
  (parts) => many(parts, isLong ? 200 : 40),
  { router: "gossip", seeds: 1 },
);
for (const router of ALL) {
  test("events arrive once and in order after faults", nodes, { router });
  test(
    "events of one sender arrive in order, whichever method sent them",
    messages,
    {
      router,
      membership: "heartbeat",
    },
  );
  test("each event arrives, or its sender and its receiver count it", fates, {
    router,
  });
  test("the outcome of deliver is correct under faults", deliveries, {
    router,
    seeds: router === "peer" ? 6 : 1,
  });
}
for (const router of ["peer", "hop"]) {
  test("deliver does not wait for nodes that have left", leaving, {
    router,
    seeds: 3,
  });
}

for (const router of ["peer", "hop"]) {
  Deno.test(`a loss that the sender does not count is found, ${router}Router()`, async () => {
    const scenario = fates(partsOf(router, "swim"), forgetting);
    const { failure } = await simulate(scenario, { seeds: 5, shrinkRuns: 0 });
    assertMatch(String(failure?.error), /Nodes disagree|no fate/);
  });
}

for (const [name, { make, relays }] of Object.entries(ROUTERS)) {
  testSeeds(
    `an interrupted stream is complete or fails at both ends, ${name}Router()`,
    1,
    async (seed) => {
      for (const cut of CUTS) {
        const options = { seed, cut, router: make, relayed: relays };
        try {
          await cutTransfer(options);
        } catch (error) {
          throw new Error(`With seed ${seed}, ${cut}`, { cause: error });
        }
      }
    },
  );
}

for (const [name, part] of Object.entries(ROUTERS)) {
  testSeeds(
    `a cluster recovers from a neighbour that forged packets, ${name}Router()`,
    1,
    (seed) => {
      attackNeighbour(part, seed, isLong ? 100_000 : 10_000);
    },
  );
}

for (const level of ["quorum", "all"] as const) {
  for (const isStored of [true, false]) {
    const where = isStored ? "on disks" : "in memory";
    testSeeds(
      `writes acknowledged at ${level} survive faults, ${where}`,
      5,
      async (seed) => {
        const options = { level, isStored };
        const report = await simulateStore(
          { ...faultsOf(options), seed },
          storeScenario(options),
        );
        if (report.failure !== null) throw new Error(`${report}`);
      },
    );
  }
}

Deno.test("equal seeds give equal runs, and different seeds different ones", async () => {
  const hashOf = async (seed: number): Promise<string | undefined> => {
    let hash: (() => string) | undefined;
    const scenario = nodes(partsOf("peer", "swim"));
    const { failure } = await simulate(
      {
        ...scenario,
        run: (run) =>
          scenario.run({
            ...run,
            network: (options) => {
              const network = run.network(options);
              hash = () => network.hash;
              return network;
            },
          }),
      },
      { seeds: 1, from: seed, shrinkRuns: 0 },
    );
    assertEquals(failure, null);
    return hash?.();
  };
  const first = await hashOf(1);
  assertEquals(await hashOf(1), first);
  assertNotEquals(await hashOf(2), first);
});
