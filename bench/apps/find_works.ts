/** The workloads of `bench:apps` that search orders by their seller and state. */
import { sql } from "../../tests/harness/_postgres.ts";
import { countStatements } from "./database.ts";
import { call, latency, oneByOne, timed } from "./servers.ts";
import type { Turn, Work } from "./work.ts";

/** Number of searches whose statements are counted. */
const COUNTED = 90;

/** Each search checks its results. */
export const FIND_WORKS: readonly Work[] = [
  {
    name: "find",
    title: "find 50 of 10,000 orders, one caller",
    figure: "latency",
    groups: ["postgres"],
    warmUp: 1_800,
    pace: 300,
    async prepare({ servers, postgres }) {
      if (!postgres) throw new TypeError("Only PostgreSQL counts statements");
      await call(servers, "searches", 0);
      await servers[0]?.ask("fillOrders");
      await sql(postgres.url, "analyze");
      const search = async (count: number): Promise<Turn> => ({
        ...await timed(() =>
          oneByOne(servers, { feature: "searches", interval: 0 }, count)
        ),
        ...await latency(servers),
      });
      // The first searches also open connections, and prepare statements.
      await search(COUNTED);
      // Counting costs CPU time, so it ends before the warm-up.
      await using counting = new AsyncDisposableStack();
      const total = await countStatements(postgres, counting);
      const before = await total();
      await search(COUNTED);
      const statements = (await total() - before) / COUNTED;
      const note = `${statements.toFixed(1)} statements a search`;
      return async (count) => ({ ...await search(count), note });
    },
  },
];
