// deno-lint-ignore-file no-console -- prints its results

/**
 * `deno run -A bench/apps/stalls.ts` prints the longest call of three servers on PostgreSQL while they are
 * undisturbed, while they are replaced one by one, and after one is killed.
 *
 * @module
 */
import { Postgres } from "../../tests/harness/_postgres.ts";
import { Fleet } from "../../tests/harness/postgres_fleet.ts";

const ROUNDS = 3;
/** Number of calls before and after each disturbance: enough to reach every key. */
const CALLS = 400;

await using database = await Postgres.start({ fsync: "on" });
await using fleet = new Fleet(database.url);

const DISTURBANCES: Readonly<Record<string, () => Promise<void>>> = {
  undisturbed: () => Promise.resolve(),
  async "rolling deploy"() {
    for (const old of [...fleet.serving]) {
      await fleet.start();
      await fleet.signal(old, "SIGTERM");
    }
  },
  "kill -9": () => fleet.signalFirst(1, "SIGKILL"),
};

fleet.load();
for (let round = 0; round < ROUNDS; round++) {
  while (fleet.serving.length < 3) await fleet.start();
  await fleet.balanced();
  await fleet.progress(CALLS);
  for (const [name, disturb] of Object.entries(DISTURBANCES)) {
    fleet.longest = 0;
    await disturb();
    await fleet.progress(CALLS);
    console.log(`${name}: ${fleet.longest.toFixed(0)} ms`);
  }
}
const faults = [...fleet.failures, ...await fleet.losses()];
console.log(
  `${fleet.acknowledged} calls, ${faults.length} failed or lost; load average ${
    Deno.loadavg()[0]?.toFixed(1)
  }`,
);
for (const fault of faults) console.error(fault);
Deno.exitCode = faults.length === 0 ? 0 : 1;
