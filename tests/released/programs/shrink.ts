import { textOf } from "./code.ts";
import { PARTS, type Program } from "./program.ts";

/** Removes each line without which a program still fails. */
export async function shrink(
  program: Program,
  fails: (program: Program) => Promise<boolean>,
): Promise<Program> {
  let shortest = program;
  for (const part of PARTS.toReversed()) {
    for (let at = (program[part]?.length ?? 0) - 1; at >= 0; at--) {
      const shorter = { ...shortest, [part]: shortest[part]?.toSpliced(at, 1) };
      const isUnused = textOf(shorter) === textOf(shortest);
      if (isUnused || await fails(shorter)) shortest = shorter;
    }
  }
  return shortest;
}
