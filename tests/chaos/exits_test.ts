/** Work of a killed process resumes without its lease, which is longer than the time limit of these tests. */
import { assertEquals } from "@std/assert";
import {
  failOver,
  type Fault,
  type Setup,
} from "../../bench/failover/scenario.ts";
import { PGBOUNCER_BIN, POSTGRES_BIN } from "../../devts/postgres/_server.ts";

const WAITS = ["job", "message", "steps"];
const CASES: readonly (readonly [string, Setup, Fault])[] = [
  ["the only server with a SQLite file has restarted", "file", "restarted"],
  ["all replicas have restarted", "sqlite", "restarted"],
  ["all servers on the relay were replaced", "relay", "restarted"],
  ["all servers behind PgBouncer were replaced", "pooler", "restarted"],
  ["a server on a relay that polls was killed", "polling", "killed"],
];

for (const [name, setup, fault] of CASES) {
  const needsPostgres = setup !== "file" && setup !== "sqlite";
  Deno.test({
    name: `jobs, messages and steps resume after ${name}`,
    ignore: needsPostgres && !POSTGRES_BIN ||
      setup === "pooler" && !PGBOUNCER_BIN,
    async fn() {
      const scenario = { setup, fault, victim: 0, settle: 0, lease: 600_000 };
      const times = await failOver({ ...scenario, waits: WAITS });
      assertEquals(WAITS.filter((wait) => times.number(wait) >= 0), WAITS);
    },
  });
}
