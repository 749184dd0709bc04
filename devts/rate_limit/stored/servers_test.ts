/** Rate limits while servers come and go, and their clocks differ, in virtual time. */
import { assert, assertRejects } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { simulatedParts } from "@devts/node/testing";
import {
  seededRandom,
  type VirtualMachine,
  VirtualNetwork,
} from "@devts/routing/testing";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { type RateLimit, rateLimit } from "../mod.ts";

const SERVERS = ["a", "b", "c", "d"];
const RULE = { limit: 40, window: 20_000 };
/** Maximum error of a clock, in ms: two differ by up to a minute. */
const MAX_ERROR = 30_000;

/** Time of an allowed call and of its answer, in ms. */
type Allowed = readonly [begin: number, end: number];

/** Lets clients call all servers, of which one at a time fails. Resolves to the allowed calls. */
async function run(create: typeof rateLimit, seed: number): Promise<Allowed[]> {
  const random = seededRandom(seed);
  const network = new VirtualNetwork({ seed, latency: 2, jitter: 5 });
  const { clock } = network;
  const registers = memoryRegisters();
  const limits = new Map<string, RateLimit>();
  const start = async (machine: VirtualMachine): Promise<void> => {
    const { id } = machine;
    const node = new Node(simulatedParts(machine));
    await node.listen(`virtual://${id}`);
    await node.join(...SERVERS.map((id) => `virtual://${id}`));
    limits.set(
      id,
      node.use("limits", create({ ...RULE, registers, copies: 3, idle: 500 })),
    );
  };
  const errorOf = (): { readonly offset: number } => ({
    offset: MAX_ERROR * (random() < 0.5 ? -1 : 1),
  });
  for (const id of SERVERS) network.machine(id, { start, clock: errorOf() });
  const ready = async (): Promise<void> => {
    await clock.passUntil(() => limits.size === SERVERS.length);
    for (const limit of limits.values()) await clock.settle(limit.ready);
  };
  await ready();
  const allowed: Allowed[] = [];
  const call = (): void => {
    const id = SERVERS[Math.floor(random() * SERVERS.length)] ?? "";
    const begin = clock.now();
    limits.get(id)?.take("ada").then(({ isAllowed }) => {
      if (isAllowed) allowed.push([begin, clock.now()]);
    }, () => {});
    // After a rest, the count was evicted.
    clock.after(random() < 0.02 ? 3_000 : 300 * random(), call);
  };
  call();
  for (let round = 0; round < 8; round++) {
    await clock.pass(15_000 * random());
    const machine = network.machines[round % SERVERS.length];
    if (!machine) continue;
    if (random() < 0.3) {
      machine.stall(8_000);
      await clock.pass(10_000);
      continue;
    }
    machine.crash();
    limits.delete(machine.id);
    await clock.pass(5_000 * random());
    machine.setClock(errorOf());
    machine.restart();
    await ready();
  }
  return allowed;
}

/** Checks that no window has more allowed calls than the limit. */
async function check(create: typeof rateLimit, seed: number): Promise<void> {
  const allowed = await run(create, seed);
  const isEnough = allowed.length > RULE.limit / 2;
  assert(isEnough, `only ${allowed.length} calls were allowed`);
  for (const [start] of allowed) {
    const inside = allowed.filter(([begin, end]) =>
      begin >= start && end < start + RULE.window
    );
    const text = `${inside.length} calls from ${start} ms on`;
    assert(inside.length <= RULE.limit, text);
  }
}

const FAULTS: readonly Omit<Mutation, "file">[] = [
  { code: "const MAX_DRIFT = 60_000;", fault: "const MAX_DRIFT = 0;" },
  { code: "if (reserve > 0)", fault: "if (reserve < 0)" },
  {
    code: "if (this.#tally.slices.length === 0)",
    fault: "if (this.#tally.slices.length > 0)",
  },
];

testSeeds(
  "rateLimit() never allows more than its limit, whatever the clocks of servers that come and go",
  1,
  (seed) => check(rateLimit, seed),
);

for (const { code, fault } of FAULTS) {
  const folder = "devts/rate_limit/";
  const mutation = { file: "count.ts", code, fault, folder };
  Deno.test(mutantTest(
    `the test finds ${fault} in place of ${code}`,
    mutation,
    ["mod.ts"],
    async (parts) => {
      assert(hasLimit(parts));
      await assertRejects(
        async () => {
          for (let seed = 1; seed <= 20; seed++) {
            await check(parts.rateLimit, seed);
          }
        },
        Error,
        "calls from",
      );
    },
  ));
}

function hasLimit(
  module: object,
): module is { readonly rateLimit: typeof rateLimit } {
  return "rateLimit" in module;
}
