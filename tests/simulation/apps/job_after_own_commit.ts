// A route inserts an order, commits, and then adds the job that bills it. The twin passes its transaction.
import { define, mount } from "@devts/devts/define";
import { PGlite } from "@electric-sql/pglite";
import { clients, expect, type Twins } from "./shared.ts";

export const twins: Twins = async (isCorrect, simulate) => {
  const bills = define.withEnv<PGlite>().jobs(
    "bills",
    (id: string, { env, once }) =>
      once(env, async (tx) =>
        void await tx.query(
          "update orders set billed = billed + 1 where id = $1",
          [id],
        )),
    { attempts: 10 },
  );
  const database = await PGlite.create();
  return await simulate({
    database,
    async setup(node, { db }) {
      await db.exec(
        "create table if not exists orders (id text primary key, billed int)",
      );
      return { db, ...mount(node, { bills }, { env: db }) };
    },
    run: (sim) =>
      clients(sim, 6, (id) =>
        sim.request(`order ${id}`, async (app) => {
          const isNew = await app.db.transaction(async (transaction) => {
            const { affectedRows } = await transaction.query(
              "insert into orders values ($1, 0) on conflict do nothing",
              [id],
            );
            if (affectedRows && isCorrect) {
              await app.bills.add(id, { transaction });
            }
            return affectedRows;
          });
          if (isNew && !isCorrect) await app.bills.add(id);
        })),
    async check({ db }) {
      const { rows } = await db.query<{ id: string; billed: number }>(
        "select * from orders",
      );
      expect(rows.length === 6, `there are ${rows.length} orders`);
      for (const { id, billed } of rows) {
        expect(billed === 1, `${id} is billed ${billed} times`);
      }
    },
  }).finally(() => database.close());
};
