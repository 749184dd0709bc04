/** Writes the random program of a seed. */
import { seededRandom } from "@devts/routing/testing";
import { DEFINED, RULES, type Rules, SQL } from "./grammar.ts";
import { DEPLOYS, type Program } from "./program.ts";

/** Expands rules at random. */
class Writer {
  readonly #random: () => number;
  readonly #rules: Rules;
  #count = 0;

  constructor(seed: number, rules: Rules) {
    this.#random = seededRandom(seed);
    this.#rules = rules;
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit);
  }

  oneOf(texts: readonly string[]): string {
    return texts[this.#below(texts.length)] ?? "";
  }

  expand(text: string): string {
    return text.replace(/\$(\w+)/g, (_, rule: string) => {
      if (rule === "n") return `${++this.#count}`;
      if (rule === "ms") {
        return `${1_000 * this.#below(4) + 100 + this.#below(800)}`;
      }
      if (rule === "date") return `START + ${2 + this.#below(8)}_500`;
      const texts = this.#rules[rule];
      if (!texts) throw new Error(`There is no rule "${rule}"`);
      return this.expand(this.oneOf(texts));
    });
  }

  lines(text: string, least: number, most: number): string[] {
    const length = least + this.#below(most - least + 1);
    return Array.from({ length }, () => this.expand(text));
  }

  body(text: string): string[] {
    return [...this.lines(text, 1, 3), this.expand("$end")];
  }

  /** Returns a script that starts each theme, and then uses them between deploys. */
  script(...themes: string[]): string[] {
    const script = Array.from(
      { length: 6 + this.#below(10) },
      () => this.expand(`$use${this.oneOf(themes)}`),
    );
    // The first deploy is early, so that it often interrupts the first work.
    for (const limit of [3, script.length]) {
      script.splice(
        this.#below(limit),
        0,
        this.oneOf([...DEPLOYS, "pass(45_000)"]),
      );
    }
    return [...themes.map((theme) => this.expand(`$start${theme}`)), ...script];
  }
}

/** The features that a script uses. Workflows have the most rules. */
const THEMES: readonly string[] = [
  "Objects",
  "Jobs",
  "Topics",
  "Runs",
  "Runs",
  "Waits",
  "Repairs",
];

function application(write: Writer, ...themes: string[]): Program {
  const script = write.script(...themes);
  return {
    queueOptions: write.lines("$queueOptions", 0, 2),
    workerOptions: write.lines("$workerOptions", 0, 1),
    consumerOptions: write.lines("$consumerOptions", 0, 1),
    childOptions: write.lines("$keep", 0, 2),
    parentOptions: write.lines(write.oneOf(["$keep", "attempts: 1"]), 0, 1),
    method: write.body("$method"),
    asyncMethod: write.body("$asyncMethod"),
    alarm: write.body("$alarm"),
    job: write.body("$job"),
    message: write.body("$message"),
    child: [...write.lines("$child", 1, 2), write.expand("return $value;")],
    parent: [
      ...write.lines(themes.includes("Waits") ? "$waits" : "$parent", 3, 6),
      write.expand("return $result;"),
    ],
    script,
    ...themes.includes("Repairs") ? outage(write, script) : {},
  };
}

/** Returns handlers that have an effect and then fail for a while, a parent that calls them, and a late repair. */
function outage(write: Writer, script: readonly string[]): Program {
  const handler = (text: string): string[] => [
    ...write.lines(text, 0, 2),
    ...write.lines("$outage", 0, 1),
  ];
  return {
    job: [write.expand("$effect"), ...handler("$job")],
    message: [write.expand("$effect"), ...handler("$message")],
    child: [
      ...write.lines('await see("$n", $sound);', 0, 2),
      write.expand('await see("$n", $fragile);'),
    ],
    parent: write.lines("$delegate", 1, 3),
    childOptions: write.lines("$keep", 1, 2),
    script: [...script, 'parents.retry("r1")', "queue.retryAll()"],
  };
}

/** A family of programs. */
export interface Kind {
  /** Number of seeds that run unless `SEEDS` is set. */
  readonly usual: number;
  readonly rules?: Rules;
  write(write: Writer): Program;
}

/** All families. */
export const KINDS = {
  "in memory": {
    usual: 21,
    write: (write) =>
      application(write, write.oneOf(THEMES), write.oneOf(THEMES)),
  },
  "with SQL": {
    usual: 5,
    rules: SQL,
    write: (write) => ({
      ...application(write, "Repairs", "Sql"),
      hasPostgres: true,
    }),
  },
  "with a backlog": {
    usual: 1,
    write: (write) => ({
      hasPostgres: true,
      queueOptions: write.lines("$keep", 0, 1),
      bulkJob: write.lines("$bulkJob", 1, 3),
      // The queue becomes long after 10 s: before the first deploy, or around it.
      script: write.script("Backlog").toSpliced(
        1,
        0,
        write.oneOf(["pass(12_000)", "pass(8_000)"]),
      ),
    }),
  },
  "in a small heap": {
    usual: 1,
    write: (write) => ({
      hasSmallHeap: true,
      // A storage in memory would fill the heap.
      hasPostgres: true,
      pageOptions: write.lines("$pageOptions", 0, 1),
      visit: write.lines("$visit", 1, 2),
      script: write.script("Crowd"),
    }),
  },
} as const satisfies Record<string, Kind>;

/** Returns the program of a seed. Every third one has definitions. */
export function programOf({ rules, write }: Kind, seed: number): Program {
  const isDefined = seed % 3 === 0;
  const all = { ...RULES, ...isDefined ? DEFINED : {}, ...rules };
  return { ...write(new Writer(seed, all)), isDefined };
}
