/** Counters on three nodes that restart again and again, in random orders. */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import type { Behaviour } from "../../behaviours/scope.ts";
import { Mesh } from "./_mesh.ts";
import { Replicated } from "../replicated.ts";
import { upDownCounter } from "../counter.ts";
import { counters } from "../counters.ts";
import type { ReplicatedState } from "../types.ts";

const CASES = 20;
const IDS = ["a", "b", "c"];
/** Time after which ended runs are merged into the present one, in ms. */
const MERGED_AFTER = 400_000;

/** A counter under test, in a state of one or of many. */
interface Counted {
  readonly state: ReplicatedState;
  add(by: number): unknown;
  value(): number;
}

const KINDS: Readonly<Record<string, Behaviour<Counted>>> = {
  "upDownCounter()": (scope) => {
    const state = upDownCounter({ replicas: IDS.length })(scope);
    return { state, add: (by) => state.add(by), value: () => state.value };
  },
  "counters()": (scope) => {
    const state = counters({ replicas: IDS.length })(scope);
    const value = (): number => state.get("x");
    return { state, add: (by) => state.add("x", by), value };
  },
};

for (const [kind, make] of Object.entries(KINDS)) {
  testSeeds(
    `${kind} counts each addition once while nodes restart`,
    1,
    (seed) => countsOnce(make, seed),
  );
}

async function countsOnce(
  make: Behaviour<Counted>,
  seed: number,
): Promise<void> {
  const step = fc.record({
    do: fc.integer({ min: 0, max: 17 }),
    node: fc.integer({ min: 0, max: 2 }),
    choice: fc.integer({ min: 0, max: 15 }),
  });
  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 40 }),
      (plan) => runSteps(plan, make),
    ),
    { seed, numRuns: CASES },
  );
}

/**
 * Adds to the counters, loses, duplicates and reorders messages, and cuts nodes off. It
 * restarts a node only after another one has its counts.
 */
async function runSteps(
  plan: readonly { do: number; node: number; choice: number }[],
  make: Behaviour<Counted>,
): Promise<void> {
  const mesh = new Mesh();
  const states = mesh.scopes(IDS).map(make);
  let expected = 0;
  for (const one of plan) {
    const state = states[one.node];
    const next = states[(one.node + 1 + one.choice % 2) % 3];
    const id = IDS[one.node];
    if (!state || !next || id === undefined) continue;
    if (one.do < 5) {
      state.add(one.choice - 8);
      expected += one.choice - 8;
    } else if (one.do < 8) {
      mesh.clock.tick(1);
      mesh.deliver(one.choice);
    } else if (one.do === 8) mesh.double(one.choice);
    else if (one.do === 9) mesh.lose(one.choice);
    else if (one.do < 12) await syncSome(state.state);
    else if (one.do === 12) mesh.cut.add(id);
    else if (one.do === 13) mesh.cut.delete(id);
    else if (one.do < 16) {
      const other = IDS[states.indexOf(next)] ?? id;
      if (mesh.cut.has(id) || mesh.cut.has(other)) continue;
      await syncSome(next.state);
      states[one.node] = make(mesh.restart(id, IDS));
      // Perhaps only this node knows all counts of the earlier run.
      if (one.do === 15) mesh.cut.add(other);
    } else {
      await mesh.clock.pass(MERGED_AFTER * one.choice / 15);
      mesh.queue.length = 0;
    }
  }
  mesh.cut.clear();
  const all = states.map(({ state }) => state);
  for (let n = 0; n < 2; n++) {
    for (const state of [...all, ...all]) await state.sync();
    assertEquals(states.map((one) => one.value()), [
      expected,
      expected,
      expected,
    ]);
    await mesh.clock.pass(MERGED_AFTER);
    mesh.queue.length = 0;
  }
  for (const state of [...all, ...all]) await state.sync();
  assertEquals(new Set(all.map((state) => state.hash())).size, 1);
  for (const state of all) {
    assert(state instanceof Replicated);
    assert(state.replication.store.entries.live.size <= IDS.length);
  }
  mesh.close();
}

/** Fetches the entries of the nodes that can be reached. */
async function syncSome(state: ReplicatedState): Promise<void> {
  await state.sync({ timeout: 0 }).catch(() => {});
}
