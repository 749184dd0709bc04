/** The workloads of `bench:apps` that search orders by their seller and state. */
import { sql } from "../../tests/harness/_postgres.ts";
import { call, latency, oneByOne, timed } from "./servers.ts";
import type { Work } from "./work.ts";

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
      await call(servers, "searches", 0);
      await servers[0]?.ask("fillOrders");
      if (postgres) await sql(postgres.url, "analyze");
      return async (count) => ({
        ...await timed(() =>
          oneByOne(servers, { feature: "searches", interval: 0 }, count)
        ),
        ...await latency(servers),
      });
    },
  },
];
