/**
 * Random programs have the same results with the previous release and with this checkout, also if their deploys switch between
 * the two. The release's own tests only cover the cases that somebody has thought of.
 */
import { assert, fail } from "@std/assert";
import { ROOT } from "../tools/members.ts";
import { checkoutOf, PREVIOUS } from "./harness/released.ts";
import { testSeedLoop } from "./harness/seeds.ts";
import { CORRECTIONS } from "./released/programs/corrections.ts";
import { programOf } from "./released/programs/grammar.ts";
import { type Program, shrink, textOf } from "./released/programs/program.ts";
import {
  type Difference,
  firstDifference,
  Runner,
  traceOf,
} from "./released/programs/traces.ts";

const USUAL_SEEDS = 30;
const previous = await checkoutOf(PREVIOUS);
const ignore = previous === null;

/** Runs programs with the previous release, and with another checkout. */
class Sides extends AsyncDisposableStack {
  readonly #released = this.use(new Runner(previous ?? ROOT));
  readonly #ours: Runner;

  constructor(ours: URL) {
    super();
    this.#ours = this.use(new Runner(ours));
  }

  /** Returns the first difference if all servers are ours, or else if only the second one is. */
  async differenceOf(program: Program): Promise<Difference | undefined> {
    const [released, ours] = await Promise.all([
      traceOf(program, this.#released),
      traceOf(program, this.#ours),
    ]);
    const alone = firstDifference(released, ours);
    if (alone) return alone;
    const mixed = firstDifference(
      released,
      await traceOf(program, this.#released, this.#ours),
    );
    return mixed && { ...mixed, isMixed: true };
  }

  /** Returns that difference, unless it is a correction. */
  async breakOf(program: Program): Promise<Difference | undefined> {
    const difference = await this.differenceOf(program);
    const isAllowed = difference &&
      CORRECTIONS.some((one) => one.covers(difference, program));
    return isAllowed ? undefined : difference;
  }
}

function reportOf(
  seed: number,
  program: Program,
  difference: Difference,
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

See tests/released/programs/corrections.ts. To repeat it:
SEEDS=1 FROM=${seed} deno task test tests/released_programs_test.ts --filter "same results"`;
}

testSeedLoop(
  `random programs have the same results as with ${PREVIOUS}`,
  USUAL_SEEDS,
  async (seeds) => {
    await using sides = new Sides(ROOT);
    for (const seed of seeds) {
      const program = programOf(seed);
      const first = await sides.breakOf(program).catch((cause) => {
        throw new Error(`Cannot run seed ${seed}:\n${textOf(program)}`, {
          cause,
        });
      });
      if (!first) continue;
      const shortest = await shrink(
        program,
        async (one) => await sides.breakOf(one) !== undefined,
      );
      fail(reportOf(seed, shortest, await sides.breakOf(shortest) ?? first));
    }
  },
  { ignore },
);

Deno.test("each listed correction still occurs", { ignore }, async () => {
  await using sides = new Sides(ROOT);
  for (const { wrong, example, covers } of CORRECTIONS) {
    const difference = await sides.differenceOf(example);
    assert(difference, `Remove this needless correction: ${wrong}`);
    assert(
      covers(difference, example),
      `${wrong}\nIts example differs in another way: ${
        Deno.inspect(difference)
      }`,
    );
  }
});

/** A change in a file of the previous release, and one of the usual seeds that finds it. */
type Planted = readonly [
  file: string,
  code: string,
  fault: string,
  seed: number,
];

const PLANTED: Readonly<Record<string, Planted>> = {
  "an alarm fires half a second late": [
    "node/objects/keyed_object.ts",
    "at === null ? null : Number(at)",
    "at === null ? null : Number(at) + 500",
    1,
  ],
  "a job does not learn that it is retried": [
    "devts/jobs/owner/dispatcher.ts",
    "attempt: job.attempts + 1",
    "attempt: 1",
    8,
  ],
  "a failed message is retried a second later": [
    "devts/topics/worker/attempt.ts",
    "storable(text), delay }",
    "storable(text), delay: delay && delay + 1_000 }",
    13,
  ],
  "two open waits swap their messages": [
    "devts/workflows/run/readers.ts",
    "b.turn - a.turn || a.n - b.n",
    "a.n - b.n",
    10,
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
  for (const [name, [path, code, fault, seed]] of Object.entries(PLANTED)) {
    const file = new URL(path, copy);
    const source = await Deno.readTextFile(file);
    assert(source.includes(code), `${path} lacks ${code}`);
    await Deno.writeTextFile(file, source.replace(code, fault));
    await test.step(name, async () => {
      await using sides = new Sides(copy);
      // After a change of the grammar, another seed may find it.
      for (let n = 0; n < USUAL_SEEDS; n++) {
        if (await sides.breakOf(programOf((seed - 1 + n) % USUAL_SEEDS + 1))) {
          return;
        }
      }
      fail("No program has another result");
    });
    await Deno.writeTextFile(file, source);
  }
});
