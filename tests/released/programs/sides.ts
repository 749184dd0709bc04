/** Compares two checkouts, and starts the processes and databases that their programs need. */
import { Postgres, sql } from "../../harness/_postgres.ts";
import type { Correction } from "./corrections.ts";
import { DEPLOYS, type Program } from "./program.ts";
import {
  type Difference,
  firstDifference,
  type Period,
  Runner,
  traceOf,
} from "./traces.ts";

/** A process for each checkout, which starts at its first use. */
class Runners extends AsyncDisposableStack {
  readonly #started = new Map<URL, Runner>();
  readonly #hasSmallHeap: boolean;

  constructor(hasSmallHeap: boolean) {
    super();
    this.#hasSmallHeap = hasSmallHeap;
  }

  of(root: URL): Runner {
    const runner = this.#started.get(root) ??
      this.use(new Runner(root, this.#hasSmallHeap));
    this.#started.set(root, runner);
    return runner;
  }
}

/** Runs programs with a release, and with a later checkout. */
export class Sides extends AsyncDisposableStack {
  readonly #released: URL;
  readonly #ours: URL;
  readonly #runners = this.use(new Runners(false));
  #postgres: Promise<Postgres> | undefined;
  #databases = 0;

  constructor(released: URL, ours: URL) {
    super();
    this.#released = released;
    this.#ours = ours;
  }

  /** Runs a program on each side. */
  tracesOf(program: Program): Promise<[released: Period[], ours: Period[]]> {
    return Promise.all([
      this.#traceOf(program, this.#released),
      this.#traceOf(program, this.#ours),
    ]);
  }

  /** Returns the first difference if all servers are ours, or else if only the second one is. */
  async differenceOf(program: Program): Promise<Difference | undefined> {
    const [released, ours] = await this.tracesOf(program);
    const alone = firstDifference(released, ours);
    if (alone || !program.script?.some((line) => DEPLOYS.includes(line))) {
      return alone;
    }
    const mixed = firstDifference(
      released,
      await this.#traceOf(program, this.#released, this.#ours),
    );
    return mixed && { ...mixed, isMixed: true };
  }

  /** Returns that difference and its program. If a correction covers it, compares the program without its cause. */
  async breakOf(
    program: Program,
    corrections: readonly Correction[],
  ): Promise<[Program, Difference] | undefined> {
    const difference = await this.differenceOf(program);
    if (!difference) return;
    const correction = corrections.find((one) =>
      one.covers(difference, program)
    );
    if (!correction) return [program, difference];
    return await this.breakOf(
      correction.without(program),
      corrections.filter((one) => one !== correction),
    );
  }

  async #traceOf(
    program: Program,
    first: URL,
    second = first,
  ): Promise<Period[]> {
    // In a small heap, the remains of earlier programs would matter.
    await using own = new Runners(true);
    const source = program.hasSmallHeap ? own : this.#runners;
    const runners = [source.of(first), source.of(second)] as const;
    if (!program.hasPostgres) return await traceOf(program, runners);
    const server = await (this.#postgres ??= Postgres.start({
      autovacuum: "off",
      jit: "off",
      // A statement that waits for another one of its program would wait forever.
      "lock_timeout": "5s",
    }).then((started) => this.use(started)));
    const name = `program_${++this.#databases}`;
    await sql(server.url, `create database ${name}`);
    const trace = await traceOf(program, runners, server.urlOf(name));
    await sql(server.url, `drop database ${name} with (force)`);
    return trace;
  }
}
