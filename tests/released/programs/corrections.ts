/**
 * The results of the previous release that were wrong for every program, and that this checkout corrects.
 *
 * Any other difference breaks an application: fix the code, or make the change an option. An entry whose example no
 * longer shows it fails the run.
 */
import type { Program } from "./program.ts";
import type { Difference } from "./traces.ts";

/** An allowed difference. Users can see it, so the manual must name it too. */
export interface Correction {
  /** The wrong result. */
  readonly wrong: string;
  /** What somebody other than the author tried in the failed search for a sensible program that relies on it. */
  readonly tried: string;
  /** A short program that has it. */
  readonly example: Program;
  /** Returns true if it is the first difference of a program. */
  covers(difference: Difference, program: Program): boolean;
  /** Removes the cause from such a program. The rest is compared again, so that the entry hides no other difference. */
  without(program: Program): Program;
}

/** All corrections. */
export const CORRECTIONS: readonly Correction[] = [];
