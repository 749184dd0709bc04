/**
 * The changes of types that the comparison reports, although all correct programs of the previous release still compile.
 *
 * For example, it cannot decide whether a rewritten conditional type has the same results. Show that with a program in
 * `tests/_released_types.ts`. An entry that is no longer reported fails the run.
 */

/** A change that breaks no correct program. */
export interface Harmless {
  /** Matches the lines that report it, and no others. */
  readonly lines: RegExp;
  readonly reason: string;
}

/** All such changes. */
export const HARMLESS: readonly Harmless[] = [
  {
    lines: /^Client: was .* & FindClient</,
    reason:
      "The added type is `unknown` unless a route has the rule `find`, which 0.6.0 refuses.",
  },
  {
    lines: /^HasJson \(operand\)\.set\w+: is gone$/,
    reason:
      "A date whose type hides its setters got the type string in the result of a step, although it stays a date.",
  },
  {
    lines:
      /^(?:Keyed|Log)Object\.exclusive\(work\): can now be ExclusiveWork<T>$/,
    reason:
      "An override that takes only a function still compiles, and devts never calls it.",
  },
  {
    lines:
      /^(?:Effects|KeyedObject|LogObject)\.publish(?:\(args\): was never, |<A>: is new)/,
    reason:
      "No call reaches the last overload. It now words the compiler's error, and its parameters still count as never.",
  },
];
