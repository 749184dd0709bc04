/**
 * Coordination in virtual time, with faults. Each test runs a few seeds; `SEEDS=1000` runs many.
 * Each rule of the protocol is also broken on purpose, to show that the simulation finds it.
 */
import { assert } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { CoordinationError } from "../errors.ts";
import { Locks } from "../locks.ts";
import {
  GROWTH_FAULTS,
  LEASE_FAULTS,
  type PlantedFault,
  VOTER_FAULTS,
} from "./_faults.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { type LeaseParts, runLeases } from "./_leases.ts";
import { hasVoters, runVoters } from "./_voters.ts";
import { VoterRegisters } from "../paxos/voters.ts";

/** Maximum number of seeds that may be needed to find a planted fault. */
const MAX_SEARCH = 1_500;

testSeeds(
  "two nodes never hold a lock at once, whatever happens to their clocks",
  5,
  async (seed) => {
    const parts = { Locks, CoordinationError };
    const { broken } = await runLeases(parts, seed);
    assert(broken === null, `Seed ${seed}: ${broken}`);
  },
);

testSeeds(
  "voters agree, whatever happens to messages, machines and disks",
  10,
  async (seed) => {
    const { broken } = await runVoters({ VoterRegisters }, seed);
    assert(broken === null, `Seed ${seed}: ${broken}`);
  },
);

testSeeds(
  "a single voter gets others beside it, whatever happens meanwhile",
  10,
  async (seed) => {
    const { broken } = await runVoters({ VoterRegisters }, seed, {
      grows: true,
    });
    assert(broken === null, `Seed ${seed}: ${broken}`);
  },
);

testSeeds(
  "voters that accept a loss lose nothing while a majority have their disks",
  10,
  async (seed) => {
    const options = { acceptsLoss: true, grows: seed % 2 === 1 };
    const { broken } = await runVoters({ VoterRegisters }, seed, options);
    assert(broken === null, `Seed ${seed}: ${broken}`);
  },
);

/** Searches for a seed with which a simulation finds a planted fault. */
async function find(
  { from }: PlantedFault,
  run: (seed: number) => Promise<{ readonly broken: string | null }>,
): Promise<void> {
  for (let seed = from; seed < from + MAX_SEARCH; seed++) {
    if ((await run(seed)).broken !== null) return;
  }
  throw new Error(`${MAX_SEARCH} seeds did not find it`);
}

for (const [rule, fault] of Object.entries(LEASE_FAULTS)) {
  Deno.test(mutantTest(
    `the simulation of locks finds a broken rule: ${rule}`,
    fault,
    ["locks.ts", "errors.ts"],
    async (parts) => {
      assert(hasLocks(parts));
      await find(fault, (seed) => runLeases(parts, seed));
    },
  ));
}

for (const [rule, fault] of Object.entries(VOTER_FAULTS)) {
  Deno.test(mutantTest(
    `the simulation of voters finds a broken rule: ${rule}`,
    fault,
    ["voters.ts"],
    async (parts) => {
      assert(hasVoters(parts));
      await find(fault, (seed) => runVoters(parts, seed));
    },
  ));
}

for (const [rule, fault] of Object.entries(GROWTH_FAULTS)) {
  Deno.test(mutantTest(
    `the simulation of more voters finds a broken rule: ${rule}`,
    fault,
    ["voters.ts"],
    async (parts) => {
      assert(hasVoters(parts));
      await find(fault, (seed) => runVoters(parts, seed, { grows: true }));
    },
  ));
}

function hasLocks(module: object): module is LeaseParts {
  return "Locks" in module && "CoordinationError" in module;
}
