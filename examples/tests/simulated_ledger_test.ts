/** Runs the ledger in `simulateApp`. "Build a replicated store" quotes the first two tests. */
import { type App, mount } from "@devts/devts/define";
import { simulateApp, SimulationError } from "@devts/devts/testing";
import { PGlite } from "@electric-sql/pglite";
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { useLedger } from "../apps/ledger.ts";
import { accounts, events } from "../apps/ledger/accounts.ts";
import { readTotals } from "../apps/ledger/totals.ts";

type Accounts = App<{ accounts: typeof accounts }>["accounts"];

/** Checks that a way to transfer 200 cents from Ada to Bob neither creates nor loses money. */
async function simulate(
  transfer: (accounts: Accounts) => Promise<void>,
  seeds: number,
): Promise<void> {
  await simulateApp({
    setup: (node) => mount(node, { accounts, events }).accounts,
    async run(sim) {
      await sim.request(
        "pay in",
        (accounts) =>
          accounts.get("ada", { idempotencyKey: "in" }).book(900, "salary"),
      );
      await sim.request("transfer rent", transfer);
    },
    async check(accounts) {
      const sum = await accounts.get("ada").balance() +
        await accounts.get("bob").balance();
      assert(sum === 900, `the accounts have ${sum} of 900 cents`);
    },
    seeds,
  });
}

Deno.test("a transfer with two plain calls loses money", async () => {
  async function transfer(accounts: Accounts): Promise<void> {
    await accounts.get("ada").book(-200, "rent");
    await accounts.get("bob").book(200, "rent");
  }
  const error = await assertRejects(
    () => simulate(transfer, 100),
    SimulationError,
  );
  assertMatch(error.message, /have 700 of 900[^]*runs Account.book[^]* ! /);
});

Deno.test("a transfer that publishes its second half keeps the money", () =>
  simulate((accounts) => accounts.get("ada").transfer("bob", 200, "rent"), 10));

const KEYS = ["a", "b", "c", "d"];
const TRANSFERS = Array.from({ length: 12 }, (_, n) => `t${n}`);
const anyKey = (): string => KEYS[Math.floor(4 * Math.random())] ?? "";

for (const storage of ["disks", "restored disks", "PGlite"]) {
  Deno.test(`balances, histories, events and totals agree on ${storage}`, async () => {
    const database = storage === "PGlite" ? await PGlite.create() : undefined;
    const mayLose = storage === "restored disks";
    await simulateApp({
      database,
      seeds: database ? 2 : 4,
      ...mayLose && { faults: ["restore", "crash", "pause", "partition"] },
      setup: (node, { db }) => useLedger(node, db),
      async run(sim) {
        for (const key of KEYS) {
          await sim.request(
            `fund ${key}`,
            ({ accounts }) =>
              accounts.get(key, { idempotencyKey: "fund" }).book(1_000, "fund"),
          );
        }
        await Promise.all(TRANSFERS.map(async (id) => {
          const [from, to] = [anyKey(), anyKey()];
          await sim.sleep(3_000 * Math.random());
          await sim.request(
            `transfer ${id}`,
            ({ accounts }) =>
              accounts.get(from, { idempotencyKey: id }).transfer(to, 7, id)
                .catch((error) =>
                  assert(mayLose && error.name === "RangeError")
                ),
          );
        }));
      },
      async check({ accounts, events }, { db }) {
        const messages = await Array.fromAsync(events.read({ follow: false }));
        const notes: string[] = [];
        const totals: object[] = [];
        for (const account of KEYS) {
          const log = accounts.read(account, { follow: false });
          const entries = await Array.fromAsync(log, ({ data }) => data);
          const sum = (sign: number): number =>
            entries.reduce(
              (all, one) => all + Math.max(sign * one.cents, 0),
              0,
            );
          assertEquals(await accounts.get(account).balance(), sum(1) - sum(-1));
          const own = messages.filter(({ key }) => key === account);
          assertEquals(own.map(({ data }) => data), entries);
          notes.push(...entries.map(({ note }) => note));
          totals.push({ account, received: `${sum(1)}`, spent: `${sum(-1)}` });
        }
        if (db) assertEquals(await readTotals(db), totals);
        for (const id of TRANSFERS) {
          const { length } = notes.filter((note) => note === id);
          assert(
            length === 2 || mayLose && length === 0,
            `${id} has ${length} entries`,
          );
        }
      },
    }).finally(() => database?.close());
  });
}
