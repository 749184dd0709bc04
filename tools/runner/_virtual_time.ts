/**
 * Keeps simulations repeatable. It seeds their UUIDs, and fails one that calls `setTimeout` with a delay: CI runs
 * simulations at the lowest priority, where such a test would fail only now and then.
 *
 * `deno task test` preloads this module into each test file.
 *
 * @module
 */
import { wrapTests } from "./_wrap_tests.ts";
import { SIMULATED } from "./tiers.ts";

if (SIMULATED.test(Deno.mainModule)) {
  const { seededUuids } = await import("../../tests/harness/uuids.ts");
  // It is thrown after the test, as a test of a planted fault may accept any error.
  let mistake: Error | undefined;
  globalThis.setTimeout = new Proxy(setTimeout, {
    apply(real, self: unknown, args: unknown[]): unknown {
      const delay = Number(args[1]);
      // Between runs, PGlite sets the timers of PostgreSQL, such as one to flush its statistics. No test waits for them.
      if (delay > 0 && !new Error().stack?.includes("__setitimer_js")) {
        mistake ??= new Error(
          `Cannot start a real timer of ${delay} ms in a simulation: use virtualWorld(), or move the test to a file that is no simulation`,
        );
      }
      return Reflect.apply(real, self, args);
    },
  });
  wrapTests((test) => ({
    ...test,
    async fn(context): Promise<void> {
      using _uuids = seededUuids(1);
      mistake = undefined;
      await test.fn(context);
      if (mistake) throw mistake;
    },
  }));
}
