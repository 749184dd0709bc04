/** Registers in slots of a store that is slow, loses answers and returns old contents. */
import { assert, assertEquals } from "@std/assert";
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { pass, passFor } from "../tests/_support.ts";
import { RegisterHistory } from "./suites/history.ts";
import { mutantTest, type Mutation } from "../../tests/harness/_mutant.ts";
import { CoordinationError } from "./errors.ts";
import { SlotRegisters, type SlotStore, type StoredSlot } from "./slots.ts";

const NODES = 4;
const MAX_SEARCH = 300;
const EMPTY: StoredSlot = { revision: 0, bytes: null };

/** The code under test. */
interface SlotParts {
  readonly SlotRegisters: typeof SlotRegisters;
}

/** Slots in memory, which several nodes use over a slow network. */
class SlowSlots {
  isFaulty = true;
  readonly #clock: VirtualClock;
  readonly #random: () => number;
  /** All contents of each slot, the newest last. */
  readonly #slots = new Map<number, StoredSlot[]>();
  #revision = 0;

  constructor(clock: VirtualClock, random: () => number) {
    this.#clock = clock;
    this.#random = random;
  }

  /** Returns the store as a node sees it. */
  connect(): SlotStore {
    return {
      founded: 1_000,
      isConnected: true,
      open: () => Promise.resolve(),
      close: () => Promise.resolve(),
      list: () => Promise.resolve([...this.#slots.keys()]),
      read: async (slot) => {
        await this.#travel();
        const all = this.#slots.get(slot) ?? [];
        const isOld = this.isFaulty && this.#random() < 0.2;
        const stored = all.at(isOld ? -2 : -1) ?? EMPTY;
        await this.#travel();
        return stored;
      },
      replace: async (slot, revision, bytes) => {
        const copy = bytes.slice();
        const isLost = this.isFaulty && this.#random() < 0.1;
        const replacing = this.#travel().then(async () => {
          // The message may be late, and may arrive twice.
          if (isLost) await this.#travel(100);
          const first = this.#replace(slot, revision, copy);
          const isRepeated = this.isFaulty && this.#random() < 0.1;
          return isRepeated ? this.#replace(slot, revision, copy) : first;
        });
        await this.#travel();
        if (isLost) throw new CoordinationError("unsure", "no answer");
        const result = await replacing;
        await this.#travel();
        return result;
      },
    };
  }

  #replace(slot: number, revision: number, bytes: Uint8Array): number | null {
    const all = this.#slots.get(slot) ?? [];
    if ((all.at(-1) ?? EMPTY).revision !== revision) return null;
    this.#slots.set(slot, all);
    all.push({ revision: ++this.#revision, bytes });
    return this.#revision;
  }

  #travel(most = 10): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#clock.after(most * this.#random(), resolve);
    return promise;
  }
}

/** Runs clients on several nodes. Returns the broken rule, or `null`. */
async function run(
  { SlotRegisters }: SlotParts,
  seed: number,
): Promise<string | null> {
  const clock = new VirtualClock();
  const random = seededRandom(seed);
  const slots = new SlowSlots(clock, random);
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const wallClock = () => clock.now();
  const context = { id: "node", clock, wallClock, random, logger };
  const nodes = Array.from(
    { length: NODES },
    () => new SlotRegisters(slots.connect(), context),
  );
  const history = new RegisterHistory(() => clock.now());
  let made = 0;
  for (let client = 0; client < 3 * NODES; client++) {
    const node = nodes[client % NODES];
    if (!node) continue;
    clock.after(50 * random(), async () => {
      for (let i = 0; i < 6; i++) {
        const register = await history.read(node, "a");
        if (register === null || random() < 0.2) continue;
        const value = random() < 0.3 ? null : `${client}.${i}`;
        const result = await history
          .change(node, "a", register.version, value);
        if (result?.isMade) made++;
      }
    });
  }
  await pass(clock, 30_000);
  slots.isFaulty = false;
  const last = nodes.map((node) => history.read(node, "a"));
  const answers = await passFor(clock, Promise.all(last));
  for (const node of nodes) await node.close();
  const wrong = history.contradiction();
  if (wrong !== null) return `No order explains ${JSON.stringify(wrong)}`;
  if (answers.includes(null)) return "A read failed without faults";
  return made > 0 ? null : "No change was made";
}

testSeeds(
  "slots are linearizable although the store returns old contents and loses answers",
  12,
  async (seed) => {
    const broken = await run({ SlotRegisters }, seed);
    assert(broken === null, `Seed ${seed}: ${broken}`);
  },
);

Deno.test("slots get another leader if the present one has lost changes", async () => {
  const clock = new VirtualClock();
  const slots = new SlowSlots(clock, seededRandom(1));
  slots.isFaulty = false;
  const store = slots.connect();
  let hasLost = false;
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const registers = new SlotRegisters(
    {
      ...store,
      read: (slot) => hasLost ? Promise.resolve(EMPTY) : store.read(slot),
      replace: (...change) =>
        hasLost ? Promise.resolve(null) : store.replace(...change),
      replaceLeader: () => Promise.resolve(void (hasLost = false)),
    },
    { id: "a", clock, wallClock: Date.now, random: () => 0.5, logger },
  );
  const { version } = await passFor(clock, registers.read("a"));
  await passFor(clock, registers.change("a", version, Uint8Array.of(1)));
  hasLost = true;
  const { value } = await passFor(clock, registers.read("a"));
  assertEquals(value, Uint8Array.of(1));
  await registers.close();
});

/** Rules of the protocol, each with a fault that breaks it. */
const FAULTS: Readonly<Record<string, Mutation>> = {
  "a read replaces the table": {
    file: "slots.ts",
    code: "const next = await this.#replace(",
    fault:
      "const next = batch.every(({ change }) => !change) ? revision : await this.#replace(",
  },
  "a change whose answer was lost may have been made": {
    file: "slots.ts",
    code: "for (const call of batch) call.isSent = true;",
    fault: "for (const call of batch) call.change && (call.change.tag = 0);",
  },
  "a copy is used once": {
    file: "slots.ts",
    code: "this.#copy = null;\n    const batch = this.#waiting.splice(0);",
    fault: "const batch = this.#waiting.splice(0);",
  },
};

for (const [rule, fault] of Object.entries(FAULTS)) {
  Deno.test(mutantTest(
    `the test of slots finds a broken rule: ${rule}`,
    fault,
    ["slots.ts"],
    async (parts) => {
      assert(hasSlots(parts));
      for (let seed = 1; seed <= MAX_SEARCH; seed++) {
        if (await run(parts, seed) !== null) return;
      }
      throw new Error(`${MAX_SEARCH} seeds did not find it`);
    },
  ));
}

function hasSlots(module: object): module is SlotParts {
  return "SlotRegisters" in module;
}
