/**
 * The conformance tests of transports: one call registers a test for each requirement of
 * the interfaces `Transport`, `Listener` and `Connection`.
 *
 * ```ts
 * import { memory } from "@devts/transport/memory";
 * import { testTransport } from "@devts/transport/testing";
 *
 * // In my_transport_test.ts; here it is called without being run.
 * function register(): void {
 *   testTransport("memory()", { transport: () => memory(), address: "memory://0" });
 * }
 * console.assert(typeof register === "function");
 * ```
 *
 * @module
 */

import { CONNECTION_FACTS } from "./suites/connection_suite.ts";
import { IN_PLACE_FACTS } from "./suites/in_place_suite.ts";
import type { Facts } from "./suites/suite.ts";
import { TRANSPORT_FACTS } from "./suites/transport_suite.ts";
import type { Transport } from "./types.ts";

const FACTS: Facts = {
  ...CONNECTION_FACTS,
  ...IN_PLACE_FACTS,
  ...TRANSPORT_FACTS,
};

/** Options of {@linkcode testTransport}. */
export interface TestTransportOptions {
  /** Creates the transport. Called once per test. */
  readonly transport: () => Transport | Promise<Transport>;
  /** Address to listen on, which must select a free one: `"tcp://127.0.0.1:0"`. */
  readonly address: string;
  /** Names of tests that do not apply, each with the reason. */
  readonly skip?: Readonly<Record<string, string>>;
}

/**
 * Registers the conformance tests of a transport with `Deno.test`.
 *
 * - A skipped test is registered as ignored, with its reason in its name.
 * - If the connections implement `InPlaceConnection`, that is tested too. For others,
 *   those tests have one ignored step, "skipped".
 * - The limit of a message must be 1 MiB, which is the default.
 * - The runtime's sanitizers detect leaks: every test closes what it opens.
 *
 * @param name Prefix of the test names: `"tcp()"`.
 * @param options The transport, the address and the tests to skip.
 * @throws {TypeError} If `skip` has the name of no test.
 */
export function testTransport(
  name: string,
  options: TestTransportOptions,
): void {
  const skip = new Map(Object.entries(options.skip ?? {}));
  for (const fact of skip.keys()) {
    if (Object.hasOwn(FACTS, fact)) continue;
    throw new TypeError(
      `Cannot skip the test "${fact}" of ${name}: there is no test with this name`,
    );
  }
  for (const [fact, run] of Object.entries(FACTS)) {
    const reason = skip.get(fact);
    Deno.test({
      name: reason === undefined
        ? `${name} ${fact}`
        : `${name} ${fact} (skipped: ${reason})`,
      ignore: reason !== undefined,
      fn: async (t) => await run(await options.transport(), options.address, t),
    });
  }
}
