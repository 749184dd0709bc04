/**
 * The tests of the previous release that fail with this checkout, and why that is right.
 *
 * A failure means that an application may break. Fix the code, unless the test expects a wrong result or a dropped
 * warning, or depends on internals. An entry whose test passes, or fails in another way, fails the run.
 *
 * A difference of behaviour may be listed as a correction only after somebody else has tried and failed to write a
 * sensible program that relies on the old behaviour. If there is such a program, the change needs an option.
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
    | {
      /** The wrong result that was corrected. Users can see the change, so the manual must name it too. */
      readonly corrected: string;
      /** The programs that somebody else has tried, and why none can sensibly rely on the old behaviour. */
      readonly tried: string;
    }
    /** The internal detail on which the test depends. No application can depend on it. */
    | { readonly internal: string }
    /** The warning that is no longer logged, and why. No result of a program has changed. */
    | { readonly warning: string }
  );

/** All exceptions. */
export const EXCEPTIONS: readonly Exception[] = [
  {
    file: "devts/jobs/jobs_test.ts",
    test:
      "instanceof accepts the errors of another copy of the module, but not those of a base class",
    error: "jobs_test.ts:554:",
    internal: "It loads a second copy of two internal modules by their paths.",
  },
  ...["0.3.0", "0.5.0"].map((release) => ({
    file: "node/objects/peers/old_nodes_test.ts",
    test:
      `a node with the events of ${release} refuses a start only if it was there first`,
    error: 'devts 0.6.0 or earlier runs on node "server"',
    internal:
      "It hides the releases of all nodes, so its server looks like one of 0.6.0. Our version of the test hides only that of the old node.",
  })),
  {
    file: "node/objects/peers/old_nodes_test.ts",
    test: "a node whose service for tools closes first is not old",
    error: "old_nodes_test.ts:107:",
    internal:
      "It hides the release of that node, which then looks like one of 0.6.0. Our version of the test does not.",
  },
];
