/**
 * The changes of types that the comparison reports, although all correct programs of the previous release still compile.
 *
 * For example, it cannot decide whether a rewritten conditional type has the same results. Show that with a program in
 * `tests/released/_released_types.ts`. An entry that is no longer reported fails the run.
 *
 * A difference may be listed, also as a correction, only after somebody else has tried and failed to write a sensible
 * program that relies on the old type.
 */

/** A change that breaks no correct program. */
export interface Harmless {
  /** Matches the lines that report it, and no others. */
  readonly lines: RegExp;
  readonly reason: string;
  /** The programs that somebody else has tried, and why none can sensibly rely on the old type. */
  readonly tried: string;
}

/** All such changes. */
export const HARMLESS: readonly Harmless[] = [{
  lines:
    /^Jobs\.(add|addMany|retry|schedule|update)\(\w+\)(\.data)?: was T, and is now I$|^JobsDefinition\.~(publish|step\.call)\.args: can now be I extends infer Input \? .* : never$/,
  reason:
    "The new type parameter `I` adds nothing to `T` unless a queue has the new option `schema`.",
  tried:
    "Programs that infer the data from a queue, its definition or `add`, narrow and extend that type, wrap a generic queue, extend `Jobs`, and list queues of different data. All still compile.",
}];
