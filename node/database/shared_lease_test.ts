/**
 * Servers take the partitions of several features from each other, and commit, while statements are slow and the
 * database fails over. A lease must never count from after the moment at which another server took its partition.
 * `SEEDS=1000` runs many seeds.
 */
import { assert, assertRejects } from "@std/assert";
import { pause } from "@devts/routing/clock";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { faultTest } from "../../tools/runner/_depth.ts";
import { ARE_USUAL_SEEDS, testSeedLoop } from "../../tests/harness/seeds.ts";
import { mutantTest } from "../../tests/harness/_mutant.ts";
import { isOk, type Term } from "../objects/wire/replica.ts";
import { Log } from "../tests/_support.ts";
import type { SchemaFault } from "./_contents.ts";
import { MemoryDatabase } from "./_memory.ts";
import { Instance } from "./instance.ts";
import { SharedLease } from "./shared_lease.ts";

const SERVERS = ["a", "b", "c"];
const FEATURES = ["carts", "mails"];
const SEEDS = 20;
const STEPS = 400;

interface Parts {
  readonly SharedLease: typeof SharedLease;
  readonly fault?: SchemaFault;
}

/** Resolves to the number of times that a lease was younger than the last confirmation of its partition. */
async function run(parts: Parts, seed: number): Promise<number> {
  const random = seededRandom(seed);
  const pick = <T>(list: readonly T[]): T => {
    const one = list[Math.floor(list.length * random())];
    assert(one !== undefined);
    return one;
  };
  const clock = new VirtualClock();
  const database = new MemoryDatabase(clock, 5);
  database.slowsAt = random;
  if (parts.fault) database.faults.add(parts.fault);
  const ended = new AbortController();
  const { signal } = ended;
  const owners = SERVERS.flatMap((id) => {
    const wallClock = (): number => clock.now();
    const backend = database.connect(
      { id, cluster: "", clock, wallClock, random, signal, logger: new Log() },
      Instance,
      parts.SharedLease,
    );
    return FEATURES.map((feature) => ({
      id,
      feature,
      backend,
      replica: backend.lease.extend(backend.replica(feature, id, signal)),
      term: { partition: 0, epoch: 0, table: 0 } satisfies Term,
      confirmedAt: -Infinity,
      /** The first time at which the primary was seen with a later fence. */
      replacedAt: Infinity,
    }));
  });
  const pace = pick([20, 100, 500]);
  let epoch = 0;
  let shared = 0;
  const act = async (owner: typeof owners[number]): Promise<unknown> => {
    const { id, backend, replica, term } = owner;
    const dice = random();
    if (dice < 0.05 || term.epoch === 0) {
      owner.term = { ...term, epoch: ++epoch };
      owner.replacedAt = Infinity;
      return await replica.seal(owner.term, true);
    }
    if (dice < 0.055 && database.atOldPrimary.size === 0) {
      database.atOldPrimary.set(id, database.contents);
      database.contents = database.contents.copy();
      await pause(clock, 3_000, signal);
      return database.atOldPrimary.clear();
    }
    if (dice < 0.3) return await backend.registers("values").read("a");
    if (dice < 0.7) return await backend.heartbeat(id, []);
    const [answer = null] = dice < 0.85
      ? [await replica.confirm(term)]
      : await replica.confirmAll?.([term]) ?? [];
    if (isOk(answer)) owner.confirmedAt = clock.now();
  };
  try {
    for (let step = 0; step < STEPS; step++) {
      act(pick(owners)).catch(() => {});
      await clock.pass(pace);
      const now = clock.now();
      for (const owner of owners) {
        const { id, feature, term } = owner;
        if (database.contents.partition(`${feature} 0`).epoch > term.epoch) {
          owner.replacedAt = Math.min(owner.replacedAt, now);
        }
        const since = now - (owner.replica.ageOfLease?.(term) ?? Infinity);
        assert(
          since <= owner.replacedAt,
          `Seed ${seed}: ${id} has a lease of ${feature} from ${since}, and lost it by ${owner.replacedAt}`,
        );
        if (since > owner.confirmedAt) shared++;
      }
    }
    return shared;
  } finally {
    ended.abort();
  }
}

async function runAll(parts: Parts): Promise<void> {
  for (let seed = 1; seed <= SEEDS; seed++) await run(parts, seed);
}

function assertFound(parts: Parts): Promise<unknown> {
  return assertRejects(() => runAll(parts), Error, "has a lease of");
}

testSeedLoop(
  "any commit renews the leases of all features, but not of a partition that was taken",
  SEEDS,
  async (seeds) => {
    let shared = 0;
    for (const seed of seeds) shared += await run({ SharedLease }, seed);
    if (!ARE_USUAL_SEEDS) return;
    assert(shared > SEEDS * STEPS / 4, `only ${shared} leases were shared`);
  },
);

const SCHEMA_FAULTS: readonly SchemaFault[] = [
  "keeps its mark when a fence changes",
  "renews leases without a commit",
];

for (const fault of SCHEMA_FAULTS) {
  Deno.test(
    faultTest(`the simulation finds a database that ${fault}`, async () => {
      await assertFound({ SharedLease, fault });
    }),
  );
}

const MUTATIONS: Readonly<Record<string, [code: string, fault: string]>> = {
  "counts from the answer": [
    "this.#asked = asked",
    "this.#asked = this.#clock.now()",
  ],
  "takes the mark from after its confirmation": [
    "{ epoch, mark });",
    "{ epoch, mark: this.#mark });",
  ],
  "outlasts its mark": [" && last.mark === this.#mark", ""],
  "begins with a refusal": ["mark && isOk(answer)", "mark"],
  "pairs an old mark with a new time": [
    "if (asked >= this.#asked) {",
    "this.#mark = mark; if (asked >= this.#asked) {",
  ],
};

for (const [name, [code, fault]] of Object.entries(MUTATIONS)) {
  Deno.test(mutantTest(
    `the simulation finds a lease that ${name}`,
    { folder: "node/database/", file: "shared_lease.ts", code, fault },
    ["shared_lease.ts"],
    async (mutant) => {
      await assertFound({ SharedLease, ...mutant });
    },
  ));
}
