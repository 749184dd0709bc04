/**
 * The changes of types that the comparison reports, although all programs of the previous release still compile.
 *
 * For example, it cannot decide whether a rewritten conditional type has the same results. Show that with a program in
 * `tests/_released_types.ts`. An entry that is no longer reported fails the run.
 */

/** The reason why each change is harmless, by the whole line that reports it. */
export const HARMLESS: Readonly<Record<string, string>> = {};
