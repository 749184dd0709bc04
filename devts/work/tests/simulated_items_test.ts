/** What handlers publish inside `once` arrives exactly once through the faults of `simulateApp`. */
import { assertEquals } from "@std/assert";
import { PGlite } from "@electric-sql/pglite";
import { type Effects, jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { simulateApp } from "@devts/devts/testing";
import { topic } from "@devts/devts/topics";
import { workflow } from "@devts/devts/workflows";
import { batchStart, testSeeds } from "../../../tests/harness/seeds.ts";

const IDS = ["a", "b", "c"];
const BATCH = 2;

class Journal extends KeyedObject {
  add(note: string): void {
    this.store.append("note/", note);
  }
  notes(): string[] {
    return this.store.list("note/");
  }
}

testSeeds(
  "each call that once publishes arrives once, through crashes, partitions and deploys",
  1,
  async (seed) => {
    await using database = await PGlite.create();
    await simulateApp({
      database,
      seed: batchStart(seed, BATCH),
      seeds: BATCH,
      setup(node, { db }) {
        const journal = node.use("journals", objects(Journal)).get("journal");
        const note = (
          text: string,
          { once, publish }: Effects,
        ): Promise<void> => once(db, () => publish(journal, "add", text));
        const bills = node.use("bills", jobs<string>());
        const orders = node.use("orders", topic<string>());
        const checkouts = node.use(
          "checkouts",
          workflow<string>((step, id) =>
            step.do("note", (context) => note(`step ${id}`, context))
          ),
        );
        bills.work((id, context) => note(`job ${id}`, context));
        orders.consume("note", (id, context) => note(`message ${id}`, context));
        return { journal, bills, orders, checkouts };
      },
      async run(sim) {
        await Promise.all(IDS.map(async (id) => {
          await sim.sleep(3_000 * Math.random());
          await sim.request(
            `order ${id}`,
            ({ bills, orders, checkouts }) =>
              Promise.all([
                bills.add(id, { id }),
                orders.publish(id, { id }),
                checkouts.start(id, { id }),
              ]),
          );
        }));
      },
      async check({ journal }) {
        assertEquals(
          (await journal.notes()).toSorted(),
          ["job", "message", "step"].flatMap((kind) =>
            IDS.map((id) => `${kind} ${id}`)
          ),
        );
      },
    });
  },
);
