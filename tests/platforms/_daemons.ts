/** Runs the programs that a stage has installed: tools to their end, and servers in the background. */
import { systemClock } from "@devts/routing/clock";

/** Time in which a server must reach a state, in ms. */
const LIMIT = 180_000;

/** A program and its arguments. */
export type Command = readonly string[];
/** The folder, variables and user of a program. */
export type Setting = Pick<
  Deno.CommandOptions,
  "cwd" | "env" | "clearEnv" | "uid" | "gid"
>;

/** Returns a variable that a stage of `.ci/run` sets. */
export function variableOf(stage: string, name: string): string {
  const value = Deno.env.get(name);
  if (value) return value;
  throw new Error(
    `Cannot run these tests without ${name}: use \`DEPTH=long .ci/run ${stage}\`, which installs their programs`,
  );
}

/** Runs a program, and resolves to its stdout. Rejects with all of its output if it fails. */
export async function execute(
  [program = "", ...args]: Command,
  setting: Setting = {},
): Promise<string> {
  const output = await new Deno.Command(program, { args, ...setting }).output();
  const [stdout = "", stderr] = [output.stdout, output.stderr]
    .map((bytes) => new TextDecoder().decode(bytes));
  if (output.success) return stdout.trim();
  const line = [program, ...args].join(" ");
  throw new Error(`${line} exited with ${output.code}:\n${stdout}${stderr}`);
}

/** Repeats a check until it resolves, and returns its result. At the time limit, rejects with its last error. */
export async function untilPasses<T>(check: () => Promise<T>): Promise<T> {
  const clock = systemClock();
  for (const end = clock.now() + LIMIT;;) {
    try {
      return await check();
    } catch (error) {
      if (clock.now() > end) throw error;
    }
    await new Promise<void>((resolve) => clock.after(300, resolve));
  }
}

/** A server in the background. Disposing stops it. */
export class Daemon implements AsyncDisposable {
  /** Resolves to the exit code, once the output is complete. */
  readonly exited: Promise<number>;
  /** Its stdout and stderr so far. */
  output = "";
  readonly #child: Deno.ChildProcess;
  readonly #signal: Deno.Signal;
  #isRunning = true;

  /** @param signal The signal that ends it together with its children. */
  constructor(
    [program = "", ...args]: Command,
    setting: Setting = {},
    signal: Deno.Signal = "SIGKILL",
  ) {
    const child = this.#child = new Deno.Command(program, {
      args,
      ...setting,
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    this.#signal = signal;
    this.exited = Promise.all([
      child.status.finally(() => this.#isRunning = false),
      this.#read(child.stdout),
      this.#read(child.stderr),
    ]).then(([{ code }]) => code);
  }

  get pid(): number {
    return this.#child.pid;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Repeats a check until it resolves. Rejects with the output of the server if that exits, or at the time limit. */
  async until(check: () => Promise<unknown>): Promise<void> {
    const cause = await untilPasses(async () => {
      if (!this.#isRunning) return new Error("It has exited");
      await check();
    }).catch((error: unknown) => error);
    if (cause === undefined) return;
    throw new Error(`The server printed:\n${this.output.slice(-4_000)}`, {
      cause,
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isRunning) this.#child.kill(this.#signal);
    await this.exited;
  }

  async #read(stream: ReadableStream<Uint8Array<ArrayBuffer>>): Promise<void> {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) {
      this.output += text;
    }
  }
}
