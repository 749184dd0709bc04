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
export const EXCEPTIONS: readonly Exception[] = [];
