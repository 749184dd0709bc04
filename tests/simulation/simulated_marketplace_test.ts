/** Aims the faults and cancels of the marketplace's simulation at its payouts. */
import { SimulationError } from "@devts/devts/testing";
import { assert, assertMatch, assertRejects } from "@std/assert";
import { mutantTest } from "../harness/_mutant.ts";
import { simulateMarketplace } from "../../examples/tests/_marketplace.ts";
import { batchStart, testSeeds } from "../harness/seeds.ts";

const PAYOUTS = { servers: 1, moments: /payout|withdrawAll/ };
const BATCH = 20;

testSeeds(
  "the marketplace loses no payout",
  1,
  (seed) =>
    simulateMarketplace({
      ...PAYOUTS,
      seed: batchStart(seed, BATCH),
      seeds: BATCH,
    }),
);

Deno.test(mutantTest(
  "the simulation finds a payout whose transfer is not shielded",
  {
    folder: "examples/marketplace/",
    file: "sellers.ts",
    code: "step.shielded.call(",
    fault: "step.call(",
  },
  ["simulation.ts"],
  async ({ simulateMarketplace: simulate }) => {
    assert(typeof simulate === "function");
    const { message } = await assertRejects(
      () => simulate({ ...PAYOUTS, seeds: 100 }),
      SimulationError,
    );
    assertMatch(message, /has earned[^]*withdrawAll/);
    assertMatch(message, /an operator does "cancel payouts"/);
  },
));
