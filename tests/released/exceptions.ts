/**
 * The tests of the previous release that fail with this checkout, and why that is right.
 *
 * A failure means that an application may break. Fix the code, unless the test expects a wrong result, or depends on
 * internals. An entry whose test passes, or fails in another way, fails the run.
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
    /** What the test depends on that no application can. */
    | { readonly internal: string }
  );

/** All exceptions. */
export const EXCEPTIONS: readonly Exception[] = [
  {
    file: "devts/gateway/gateway_test.ts",
    test:
      "each route needs a user and a right, and only listed origins are served",
    error: "403 origin",
    corrected:
      "On plain HTTP, a page could vouch for its own origin with a header, so behind open CORS any site called as the user. Now only Host and `origins` count.",
  },
  {
    file: "devts/client/client_test.ts",
    test: "values arrive as the types say",
    error: "client_test.ts:157:",
    corrected:
      "Without `exact`, an event with undefined in an array was refused, although pages of 0.4.0 sent it as null. It is null again.",
  },
  {
    file: "devts/jobs/jobs_test.ts",
    test:
      "jobs() gives the unfinished jobs of a closed node to others, and keeps the results of finished ones",
    error: '"job 2, run 1"',
    corrected:
      "A handler that returned a value after a shutdown had aborted its signal completed the job, even with part of an answer. The job now runs again.",
  },
  {
    file: "devts/jobs/jobs_test.ts",
    test:
      "instanceof accepts the errors of another copy of the module, but not those of a base class",
    error: "jobs_test.ts:550:",
    internal: "It loads a second copy of two internal modules by their paths.",
  },
  {
    file: "devts/jobs/tests/features_test.ts",
    test: "a queue counts the attempts of its node",
    error: "This checkout has no queuesOf",
    internal: "It reads counters from the dashboard's registry of queues.",
  },
  {
    file: "devts/topics/tests/storages_test.ts",
    test:
      "topics on PostgreSQL > SQL publishes, and no later message of its key overtakes that",
    error: "storages_test.ts:198:",
    corrected:
      "A consumer got an empty id for each message without one, so the deduplication that the guide advised kept only the first. It now gets a unique id.",
  },
  {
    file: "devts/workflows/tests/postgres_test.ts",
    test:
      "workflows in PostgreSQL > a run takes one commit for each step, and one for its end",
    error: "postgres_test.ts:173:",
    isOccasional: true,
    internal:
      "It counts statements by their internal name, and misses a write that shares its statement with another call.",
  },
  {
    file: "devts/workflows/tests/runs_test.ts",
    test:
      "a step whose result cannot be stored is neither compensated nor repeated",
    error: "A retry of the run repeats the step",
    corrected:
      "After a retry, such a step resolved to undefined, so a run took a payment that it had found for missing. The retry now repeats the step.",
  },
  {
    file: "node/objects/cold/database_test.ts",
    test:
      "beside servers of 0.4.0, a key must not grow long, and they do not get it",
    error: "database_test.ts:70:",
    internal:
      "It fakes servers of 0.4.0 by replacing an internal method. Real ones are now refused.",
  },
  {
    file: "node/objects/objects_test.ts",
    test:
      "objects() passes the errors of methods, and keeps changes before them",
    error: "objects_test.ts:182:",
    corrected:
      "A method whose result devts refused kept its changes, so rows that it had taken out were lost. Without await, it is now undone.",
  },
];
