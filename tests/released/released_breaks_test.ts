/**
 * The usual seeds of the random programs find the three causes of wrong data that 0.7.0 brought to programs of 0.6.0.
 * If this fails after a change of the grammar, make the lost case more likely, or run more seeds.
 */
import { assert, fail } from "@std/assert";
import { POSTGRES_BIN } from "../harness/_postgres.ts";
import { sharedCheckoutOf } from "../harness/released.ts";
import { type Kind, KINDS, programOf } from "./programs/generator.ts";
import { PARTS, type Program } from "./programs/program.ts";
import { Sides } from "./programs/sides.ts";
import { firstDifference, type Period } from "./programs/traces.ts";

const before = await sharedCheckoutOf("0.6.0");
const after = await sharedCheckoutOf("0.7.0");

/** A cause of wrong data. */
interface Break {
  readonly kind: Kind;
  /** The first seed that finds it. The search starts there, to save time. */
  readonly seed: number;
  /** Returns true if the data that 0.7.0 has stored at the end shows it. */
  isWrong(before: readonly Period[], after: readonly Period[]): boolean;
  /** Removes the cause from a program, whose data must then be right. */
  without(program: Program): Program;
}

/** Returns the result of the last line of the script that has a text. */
function resultOf(trace: readonly Period[], text: string): string {
  const note = trace.flatMap(({ notes }) => notes).findLast(({ subject }) =>
    subject.includes(text)
  );
  assert(note, `${text} has no result`);
  return note.text;
}

/** Returns true if one trace has booked some matching row more often than another, which has it at least `least` times. */
function booksMore(
  one: readonly Period[],
  other: readonly Period[],
  rows: RegExp,
  least: number,
): boolean {
  const [more = {}, fewer = {}] = [one, other].map((trace) =>
    Object.groupBy(resultOf(trace, "booked()").match(rows) ?? [], (row) => row)
  );
  return Object.entries(more).some(([row, all = []]) => {
    const count = fewer[row]?.length ?? 0;
    return count >= least && count < all.length;
  });
}

/** Matches the lines after which a child restarts even if it has not expired. */
const ENDS_CHILD = /^children\.(?:remove|cancel)/;

function hasEndedChild(trace: readonly Period[]): boolean {
  return trace.flatMap(({ notes }) => notes).some(({ subject, text }) =>
    ENDS_CHILD.test(subject) && text !== "gets false"
  );
}

function visitsOf(trace: readonly Period[]): number {
  return Number(/failed: 0, sum: (\d+)/.exec(resultOf(trace, "saved()"))?.[1]);
}

const BREAKS: Readonly<Record<string, Break>> = {
  "after a conflict, once commits without the items that it has used up": {
    kind: KINDS["with SQL"],
    seed: 1,
    isWrong: (before, after) => booksMore(before, after, /"n[^"]+ [abc]"/g, 0),
    without: (program) => ({
      ...program,
      ...Object.fromEntries(PARTS.map((part) => [
        part,
        program[part]?.map((line) =>
          line.replace(
            /const items = (.*?);/g,
            "const items = await Array.fromAsync($1);",
          )
        ),
      ])),
    }),
  },
  "the retry of a parent repeats the once of its expired child": {
    kind: KINDS["with SQL"],
    seed: 5,
    isWrong: (before, after) =>
      !hasEndedChild(after) && booksMore(after, before, /"n\d+\.[^"]+"/g, 1),
    without: (program) => ({
      ...program,
      childOptions: [],
      script: program.script?.filter((line) => !ENDS_CHILD.test(line)) ?? [],
    }),
  },
  "objects lose their fields while about half of the heap is free": {
    kind: KINDS["in a small heap"],
    seed: 1,
    isWrong: (before, after) => visitsOf(after) < visitsOf(before),
    without: (program) => ({ ...program, hasSmallHeap: false }),
  },
};

Deno.test("random programs find the wrong data of 0.7.0", {
  ignore: !before || !after || !POSTGRES_BIN,
}, async (test) => {
  assert(before && after);
  await using sides = new Sides(before, after);
  for (
    const [name, { kind, seed, isWrong, without }] of Object.entries(BREAKS)
  ) {
    await test.step(name, async () => {
      for (let n = 0; n < kind.usual; n++) {
        const program = programOf(kind, (seed - 1 + n) % kind.usual + 1);
        // 0.6.0 has no definitions.
        if (program.isDefined) continue;
        const traces = await sides.tracesOf(program);
        if (!isWrong(...traces)) continue;
        assert(firstDifference(...traces), "The comparison misses it");
        if (!isWrong(...await sides.tracesOf(without(program)))) return;
      }
      fail("No program has such data");
    });
  }
});
