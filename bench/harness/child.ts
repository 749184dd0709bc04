/** Programs that a benchmark measures, each in a child process. Their other end is `serve.ts`. */
import { CommandProcess } from "../../tests/harness/command_process.ts";
import { type Named, Values } from "./values.ts";

/** Options of {@linkcode Child}. */
export interface SpawnOptions {
  /**
   * Options of `deno run`, or of another runtime.
   *
   * @default {["-A"]}
   */
  readonly flags?: readonly string[];
  /** Arguments of the program. */
  readonly args?: readonly string[];
  /**
   * Command that runs the program.
   *
   * @default {[Deno.execPath(), "run", "--no-check", "--no-prompt"]}
   */
  readonly runtime?: readonly string[];
  /** The processor to which the program is pinned, counted from 0. */
  readonly processor?: number;
  /** A signal at which the program exits by itself. Disposing sends it, in place of a kill. */
  readonly exitSignal?: Deno.Signal;
}

const DENO = [Deno.execPath(), "run", "--no-check", "--no-prompt"];

/** A measured program in a child process. It runs one command at a time. */
export class Child extends CommandProcess {
  readonly #exitSignal: Deno.Signal;

  /** Starts a program. */
  constructor(program: URL, options: SpawnOptions = {}) {
    const { flags = ["-A"], args = [], runtime = DENO, processor } = options;
    const pin = processor === undefined
      ? []
      : ["taskset", "--cpu-list", String(processor)];
    super([...pin, ...runtime, ...flags, program.pathname, ...args]);
    this.#exitSignal = options.exitSignal ?? "SIGKILL";
  }

  /** Ends the process and closes its pipes. */
  override async [Symbol.asyncDispose](): Promise<void> {
    this.signal(this.#exitSignal);
    await this.exited;
    await super[Symbol.asyncDispose]();
  }

  /**
   * Sends a command, and resolves to the figures that it returns.
   *
   * @throws {Error} If the process has ended, or the command failed.
   */
  async ask(verb: string, args: Named = {}): Promise<Values> {
    const answer = await this.command(verb, args);
    return new Values(`The answer to "${verb}"`, answer);
  }
}
