/**
 * The tests of the previous release that fail with this checkout, and why that is right.
 *
 * A failure means that an application may break. Fix the code, unless the test expects a wrong result or a dropped
 * warning, or depends on internals. An entry whose test passes, or fails in another way, fails the run.
 */

/** A test that is expected to fail. */
export type Exception =
  & {
    /** Its path in the release. */
    readonly file: string;
    /** Its name; for a step, `test > step`. */
    readonly test: string;
    /** A part of the error with which it fails, or of its stack. */
    readonly error: string;
    /** `true` if it fails only in some runs. */
    readonly isOccasional?: true;
  }
  & (
    /** The wrong result that was corrected. Users can see the change, so the manual must name it too. */
    | { readonly corrected: string }
    /** The internal detail on which the test depends. No application can depend on it. */
    | { readonly internal: string }
    /** The warning that is no longer logged, and why. No result of a program has changed. */
    | { readonly warning: string }
  );

/** All exceptions. */
export const EXCEPTIONS: readonly Exception[] = [
  {
    file: "devts/postgres/roles_test.ts",
    test:
      "the rights of roles > an adding role of version 4 replaces jobs until it is named again",
    error: 'could not find a function named "find_results"',
    internal:
      "It creates version 4 by cutting migration 5 out of the SQL, so migration 6 runs without it. Our version of the test cuts out both.",
  },
  {
    file: "devts/workflows/tests/postgres_test.ts",
    test:
      "workflows in PostgreSQL > a run takes one commit for each step, and one for its end",
    error: "postgres_test.ts:179:",
    internal:
      "It looks for the key in the second parameter of a statement, and a shortcut has it in the third. Our version of the test sees both.",
  },
  {
    file: "devts/jobs/jobs_test.ts",
    test:
      "instanceof accepts the errors of another copy of the module, but not those of a base class",
    error: "jobs_test.ts:552:",
    internal: "It loads a second copy of two internal modules by their paths.",
  },
  {
    file: "devts/rate_limit/unread_refusals_test.ts",
    test: "refusals cause 1 warning if the program only tests the object",
    error: "unread_refusals_test.ts:26:",
    warning:
      "A getter and a timer guessed that the application had not read a refusal.",
  },
  {
    file: "devts/workflows/tests/patches_test.ts",
    test: "the log warns if a deploy changes the time of a step that waits",
    error: "keeps the time",
    warning:
      "A tolerance guessed whether a deploy had changed the duration. The step still keeps its first one.",
  },
  {
    file: "devts/workflows/tests/patches_test.ts",
    test: "a time that the function computes from the clock is no change",
    error: "has ended with 1 unread message",
    corrected:
      "A run dropped a message that send() had accepted, and the log said nothing. Now it warns.",
  },
  {
    file: "devts/workflows/tests/steps_test.ts",
    test:
      "under the test clock, a random value outside a step is logged, and fails a replay",
    error: "steps_test.ts:413:",
    corrected:
      "The test clock failed a run whose replays all ask for the same steps, and which succeeds in production. Now it only warns.",
  },
  {
    file: "devts/work/tests/results_test.ts",
    test:
      "what a plain object hides is neither read nor stored, except the id of a request",
    error: "Expected function to throw",
    corrected:
      "`result.hidden ?? fallback` threw in runs that 0.5.0 had finished. The property is undefined again, with a warning.",
  },
  {
    file: "devts/gateway/gateway_test.ts",
    test: "users that cannot be told apart are refused, with the remedy",
    error: "user 0",
    corrected:
      "A public gateway of 0.4.0, whose user is {}, answered every request with status 500. It serves them again, and reports that once.",
  },
  {
    file: "devts/postgres/outbox_test.ts",
    test:
      "the outbox > a call waits while the outbox cannot be read, and then says why",
    error: "It never holds: ()=>shop.operations",
    isOccasional: true,
    internal:
      "It fails a statement by its name, and misses it if that shares a statement with the renewal of a lease. Our version of the test sees both.",
  },
  {
    file: "node/objects/tests/many_features_test.ts",
    test:
      "idle features share their timers, and their questions for lost events",
    error: "many_features_test.ts:96:",
    internal:
      "It expects exactly 136 internal messages of idle servers, which now send 4.",
  },
  ...["0.3.0", "0.4.0"].map((release) => ({
    file: "node/objects/old_nodes_test.ts",
    test:
      `a node with the events of ${release} refuses a start only if it was there first`,
    error: "old_nodes_test.ts:73:",
    internal:
      "It disguises a node of this checkout as an old one, but that now announces its release.",
  })),
];
