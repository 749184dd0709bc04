/** The entry of the simulator. `README.md` explains its rules. */
import { checkOptions } from "./options.ts";
import type {
  AppReport,
  SimulateAppOptions,
  SimulatedDatabase,
} from "./types.ts";

/**
 * Runs an application on a simulated cluster, through crashes, pauses, partitions and deploys, and checks its data
 * after each run. Meanwhile it replaces timers, `Date` and randomness, so run one such test at a time.
 *
 * @example A job that charges a card without an idempotency key
 * ```ts
 * import { define, mount } from "@devts/devts/define";
 * import { simulateApp, SimulationError } from "@devts/devts/testing";
 * import { assertEquals, assertRejects } from "@std/assert";
 *
 * class FakeBank {
 *   paid = 0;
 *   async pay(cents: number): Promise<void> {
 *     this.paid += await cents;
 *   }
 * }
 * const charge = define.withEnv<FakeBank>()
 *   .jobs("charge", (cents: number, { env }) => env.pay(cents));
 *
 * const simulation = simulateApp({
 *   env: () => new FakeBank(),
 *   setup: (node, { env }) => mount(node, { charge }, { env }),
 *   run: (sim) => sim.request("order o1", (app) => app.charge.add(100, { id: "o1" })),
 *   check: (_app, { env }) => assertEquals(env.paid, 100),
 * });
 * await assertRejects(() => simulation, SimulationError, "calls env.pay(100)");
 * ```
 *
 * @throws {SimulationError} If a run fails.
 * @throws {Error} If no fault has happened, or the application has waited for real I/O.
 */
export async function simulateApp<
  App,
  Env = undefined,
  Result = void,
  Db extends SimulatedDatabase | undefined = undefined,
>(options: SimulateAppOptions<App, Env, Result, Db>): Promise<AppReport> {
  const opaque: unknown = options;
  checkOptions(opaque);
  // Tests that use only the test clock need not load a cluster, nor the modules of Node.js.
  const { search } = await import("./search.ts");
  return await search(opaque);
}
