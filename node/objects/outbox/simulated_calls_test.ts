/** Objects that call each other while their nodes crash, pause and are cut off. `SEEDS=1000` runs many seeds. */
import { assert, assertEquals } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { memoryRegisters } from "../../coordination/memory.ts";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { simulateStore } from "../../testing.ts";
import * as keyedObject from "../api/keyed_object.ts";
import * as objects from "../objects.ts";
import type { ObjectsOptions } from "../api/types.ts";

const PARTS = { ...keyedObject, ...objects };
type Parts = typeof PARTS;

/** The keys that get calls. Each passes them on to the next, and the last one back to the first, where they end. */
const RING = ["x", "y"] as const;

interface Bank {
  /** Makes the next durable call of a key, and a plain one. Returns their number. */
  pay(key: string): Promise<number>;
  /** Says what is wrong with the calls of a key, which has made at least this many. */
  audit(key: string, least: number): Promise<string>;
}

function bankOf(
  { KeyedObject, internalObjects }: Parts,
  scope: Scope,
  options: ObjectsOptions,
): Bank {
  class Account extends KeyedObject {
    /** The calls that this instance has run. That includes none that was undone. */
    readonly #passed = new Set<string>();
    async pay(): Promise<number> {
      // What follows has no variable that names its object.
      await Promise.resolve();
      const n = this.count() + 1;
      const mark = scope.random();
      this.store.set("n", n);
      this.store.append("paid/", mark);
      this.publish(accounts.get(RING[0]), "pass", this.key, n, 0);
      await accounts.get("notes").note(this.key, mark);
      return n;
    }
    pass(from: string, n: number, hop: number): void {
      if (this.#passed.has(`${hop}/${from}/${n}`)) {
        this.store.append(`${RING.length}/${from}/`, -n);
      }
      this.#passed.add(`${hop}/${from}/${n}`);
      this.store.append(`${hop}/${from}/`, n);
      const next = accounts.get(RING[(hop + 1) % RING.length] ?? "");
      if (hop < RING.length) this.publish(next, "pass", from, n, hop + 1);
      if (scope.random() < 0.02) throw new Error("a bug that comes and goes");
    }
    note(from: string, mark: number): void {
      this.store.append(`${from}/`, mark);
    }
    count(): number {
      return this.store.get<number>("n") ?? 0;
    }
    list(prefix: string): number[] {
      return this.store.list(prefix);
    }
  }
  const accounts = scope.use(
    "accounts",
    internalObjects(Account, options, { partitions: 4 }),
  );
  return {
    pay: (key) => accounts.get(key).pay(),
    async audit(key, least) {
      // In this order, so that no call wakes an outbox before the target is read.
      const passed = await accounts.get(RING[0]).list(`${RING.length}/${key}/`);
      const noted = await accounts.get("notes").list(`${key}/`);
      const paid = await accounts.get(key).list("paid/");
      const all = paid.map((_, at) => at + 1);
      if (noted.some((mark) => !paid.includes(mark))) {
        return `wrong: a call of ${key} has arrived without its change`;
      }
      return paid.length >= least && `${passed}` === `${all}`
        ? ""
        : `wrong: ${key} has made ${paid.length} calls, and ${passed} have arrived`;
    },
  };
}

/** Returns what is wrong after a run, or `null`. */
async function failureOf(parts: Parts, seed: number): Promise<string | null> {
  let registers = memoryRegisters();
  const acknowledged = new Map<string, number>();
  const audited = new WeakSet<Bank>();
  let lastWrite = 0;
  let finding = "";
  let looks = 0;
  const report = await simulateStore<Bank>({
    nodes: 4,
    seed,
    operations: 150,
    shrinkRuns: 0,
    settle: 400_000,
  }, {
    start({ id, ids, createNode, storage, parts: { clock } }) {
      // A failed script, and some others, run again with new machines.
      if (id === ids[0] && clock.now() === 0) {
        registers = memoryRegisters();
        acknowledged.clear();
        finding = "";
      }
      const bank = createNode().use(
        "bank",
        (scope) =>
          bankOf(
            parts,
            scope,
            { registers, storage, copies: 3 },
          ),
      );
      let seen = -1;
      // Once nothing was written for several of the longest pauses between retries, all calls have arrived.
      const look = async (): Promise<void> => {
        const isQuiet = seen === lastWrite;
        seen = lastWrite;
        for (const [key, least] of isQuiet ? acknowledged : []) {
          finding ||= await bank.audit(key, least);
        }
        if (isQuiet) audited.add(bank);
      };
      const plan = (): void =>
        void clock.after(90_000, () => look().catch(() => {}).then(plan));
      plan();
      return bank;
    },
    async write(bank, key) {
      lastWrite++;
      const n = await bank.pay(key).finally(() => lastWrite++);
      acknowledged.set(key, Math.max(n, acknowledged.get(key) ?? 0));
    },
    read: () => undefined,
    hash: (bank) => audited.has(bank) ? "" : `${++looks}`,
    check: () => assert(finding === "", finding),
  });
  assert(report.acknowledged > 0);
  return report.failure && `${report}`;
}

testSeeds(
  "durable calls take effect once and in order, and no call leaves before its commit, whatever fails",
  2,
  async (seed) => {
    assertEquals(await failureOf(PARTS, seed), null);
  },
);

Deno.test("durable calls arrive after overlapping periods of packet loss", async () => {
  assertEquals(await failureOf(PARTS, 798867455), null);
});

Deno.test("a seed that the simulator runs twice gives the same run", async () => {
  assertEquals(await failureOf(PARTS, 100), null);
});

/** Each fault has a seed that finds it. */
const FAULTS: Readonly<Record<string, Mutation & { seed: number }>> = {
  "a call has no receipt": {
    file: "call_inbox.ts",
    code: "if (why === null) store.set(RECEIPTS + id, now);",
    fault: "",
    seed: 1,
  },
  "a call that throws keeps its changes": {
    file: "undo_log.ts",
    code: "this.#undo(steps, effects);",
    fault: "",
    seed: 1,
  },
  "a call that throws leaves the fields of its class": {
    file: "undo_log.ts",
    code: "this.undos++;",
    fault: "",
    seed: 2,
  },
  "a call that throws is skipped": {
    file: "call_inbox.ts",
    code: "if (why !== null) break;",
    fault: "",
    seed: 1,
  },
  "a plain call leaves before the commit of its method": {
    file: "outgoing_calls.ts",
    code: "if (!object.isWriting) return this.#commit;",
    fault: "return null;",
    seed: 1,
  },
};

for (const [name, { seed: first, ...fault }] of Object.entries(FAULTS)) {
  Deno.test(mutantTest(
    `the simulation finds it if ${name}`,
    { ...fault, folder: "node/objects/" },
    ["keyed_object.ts", "objects.ts"],
    async (mutant) => {
      const parts: Parts = Object.assign({ ...PARTS }, mutant);
      let failure: string | null = null;
      // A change of the code may move the fault to a later seed.
      for (let seed = first; !failure && seed < first + 40; seed++) {
        failure = await failureOf(parts, seed);
      }
      assert(failure?.includes("wrong: "), failure ?? "not found");
    },
  ));
}
