/**
 * Keeps tests from hanging. `deno task test` preloads this module into each test file.
 *
 * Each test gets a time limit, unless it has a `timeout` of its own. So does the code between tests: the
 * top level of the file, and its hooks. Child processes end with the test that has failed or timed out, and
 * with the file.
 *
 * @module
 */
import { Children } from "./_children.ts";
import { wrapTests } from "./_wrap_tests.ts";

/** `true` if variables ask for a longer run than usual, which has no limit. */
const IS_LONG_RUN = ["SEEDS", "SECONDS"].some((name) => Deno.env.get(name));
/** Default time limit in ms, or 0 for none. It only ends hangs, so it suits a very busy machine. */
const LIMIT = Number(
  Deno.env.get("TEST_TIMEOUT") || (IS_LONG_RUN ? 0 : 600_000),
);

/** Number of checks within the limit. */
const CHECKS = 10;

const { test } = Deno;
const children = new Children();
/** The children that were running when the current test started; `null` once it has passed. */
let inherited: ReadonlySet<number> | null = null;
/** Number of checks before the next test must start. They are counted, since simulations forbid reading a clock. */
let checksLeft = CHECKS;

/** Returns a test with a time limit, which notes the children that it finds running. */
function limited(given: Deno.TestDefinition): Deno.TestDefinition {
  const { fn, timeout = LIMIT } = given;
  return {
    ...given,
    timeout,
    async fn(context) {
      const before = inherited = children.pids;
      await fn(context);
      if (inherited === before) inherited = null;
    },
  };
}

/** Fails the file unless a test starts in time. One timer serves all tests: the sanitizer would report a new one as a leak. */
function watchBetweenTests(): void {
  if (LIMIT === 0) return;

  Deno.unrefTimer(setInterval(() => {
    if (checksLeft-- > 0) return;
    children.kill();
    throw new Error(`Code outside of a test did not finish in ${LIMIT} ms`);
  }, LIMIT / CHECKS));
}

wrapTests(limited);
test.beforeEach(() => void (checksLeft = Infinity));
test.afterEach(async () => {
  const spared = inherited;
  inherited = null;
  checksLeft = CHECKS;
  if (spared) await children.kill(spared);
});
addEventListener("unload", () => children.kill());
children.track();
watchBetweenTests();
