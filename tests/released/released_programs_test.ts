/**
 * Random programs have the same results with the previous release and with this checkout, also if their deploys switch between
 * the two. The release's own tests only cover the cases that somebody has thought of.
 */
import { assert, assertEquals, fail } from "@std/assert";
import { faultTest } from "../../tools/runner/_depth.ts";
import { ROOT } from "../../tools/members.ts";
import { POSTGRES_BIN } from "../harness/_postgres.ts";
import { checkoutOf, PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";
import { testSeedLoop } from "../harness/seeds.ts";
import { textOf } from "./programs/code.ts";
import { CORRECTIONS } from "./programs/corrections.ts";
import { KINDS, programOf } from "./programs/generator.ts";
import type { Program } from "./programs/program.ts";
import { shrink } from "./programs/shrink.ts";
import { Sides } from "./programs/sides.ts";
import type { Difference } from "./programs/traces.ts";

const previous = await sharedCheckoutOf(PREVIOUS);
const ignore = previous === null;

function cannotRun({ hasPostgres = false }: Program): boolean {
  return ignore || hasPostgres && !POSTGRES_BIN;
}

function sidesWith(ours: URL): Sides {
  assert(previous !== null);
  return new Sides(previous, ours);
}

function reportOf(
  name: string,
  seed: number,
  [program, difference]: [Program, Difference],
): string {
  const { line, subject, released, ours, isMixed } = difference;
  return `The program of seed ${seed} has another result than with ${PREVIOUS}${
    isMixed ? ", if only its second server runs this checkout" : ""
  }. It is shortened to:

${textOf(program)}

After:    ${line}
Subject:  ${subject}
Released: ${released}
Ours:     ${ours}

See tests/released/programs/corrections.ts. ${commandOf(name, seed)}`;
}

function commandOf(name: string, seed: number): string {
  return `To repeat it:
SEEDS=1 FROM=${seed} deno task test tests/released/released_programs_test.ts --filter "programs ${name}"`;
}

for (const [name, kind] of Object.entries(KINDS)) {
  testSeedLoop(
    `random programs ${name} have the same results as with ${PREVIOUS}`,
    kind.usual,
    async (seeds) => {
      await using sides = sidesWith(ROOT);
      for (const seed of seeds) {
        const breakOf = (program: Program): ReturnType<Sides["breakOf"]> =>
          sides.breakOf(program, CORRECTIONS).catch((cause) => {
            throw new Error(
              `Cannot run this program:\n${textOf(program)}\n\n${
                commandOf(name, seed)
              }`,
              { cause },
            );
          });
        const first = await breakOf(programOf(kind, seed));
        if (!first) continue;
        const shortest = await shrink(
          first[0],
          async (one) => await breakOf(one) !== undefined,
        );
        fail(reportOf(name, seed, await breakOf(shortest) ?? first));
      }
    },
    { ignore: cannotRun(programOf(kind, 1)) },
  );
}

for (const correction of CORRECTIONS) {
  const { wrong, tried, example } = correction;
  Deno.test(`a listed correction still occurs: ${wrong}`, {
    ignore: cannotRun(example),
  }, async () => {
    assert(tried.trim(), "Say what the search for a victim has tried");
    await using sides = sidesWith(ROOT);
    const difference = await sides.differenceOf(example);
    assert(difference, "Remove this needless correction");
    assert(
      correction.covers(difference, example),
      `Its example differs in another way: ${Deno.inspect(difference)}`,
    );
    assertEquals(
      await sides.differenceOf(correction.without(example)),
      undefined,
    );
  });
}

/** A change in a file of the previous release, and one of the usual seeds that finds it. */
type Planted = readonly [
  file: string,
  code: string,
  fault: string,
  seed: number,
];

const PLANTED: Readonly<Record<string, Planted>> = {
  "an alarm fires half a second late": [
    "node/objects/api/keyed_object.ts",
    "at === null ? null : Number(at)",
    "at === null ? null : Number(at) + 500",
    1,
  ],
  "a job does not learn that it is retried": [
    "devts/jobs/owner/dispatcher.ts",
    "attempt: job.attempts + 1",
    "attempt: 1",
    14,
  ],
  "a failed message is retried a second later": [
    "devts/topics/worker/attempt.ts",
    "storable(text), delay }",
    "storable(text), delay: delay && delay + 1_000 }",
    13,
  ],
  "two open waits swap their messages": [
    "devts/workflows/execution/wait_queue.ts",
    "b.turn - a.turn || a.n - b.n",
    "a.n - b.n",
    8,
  ],
  "steps are stored under another name, which only an upgrade shows": [
    "devts/workflows/rows.ts",
    'STEP = "step/"',
    'STEP = "stop/"',
    1,
  ],
};

Deno.test("the usual seeds find planted breaks", { ignore }, async (test) => {
  const copy = await checkoutOf(PREVIOUS);
  assert(copy !== null);
  const kind = KINDS["in memory"];
  for (const [name, [path, code, fault, seed]] of Object.entries(PLANTED)) {
    const file = new URL(path, copy);
    const source = await Deno.readTextFile(file);
    assert(source.includes(code), `${path} lacks ${code}`);
    await Deno.writeTextFile(file, source.replace(code, fault));
    await test.step(faultTest(name, async () => {
      await using sides = sidesWith(copy);
      // After a change of the grammar, another seed may find it.
      for (let n = 0; n < kind.usual; n++) {
        if (
          await sides.differenceOf(
            programOf(kind, (seed - 1 + n) % kind.usual + 1),
          )
        ) {
          return;
        }
      }
      fail("No program has another result");
    }));
    await Deno.writeTextFile(file, source);
  }
});
