/** Runs command lines as processes of their own. Contains no tests. */
const CLI = new URL("mod.ts", import.meta.url).href;
const CONFIG = new URL("../../deno.json", import.meta.url).pathname;

/** A command that runs until it is interrupted. Disposing kills it. */
export class Running implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #output: ReadableStreamDefaultReader<string>;

  constructor(...args: readonly string[]) {
    this.#child = command(args, "piped").spawn();
    this.#output = textOf(this.#child).getReader();
  }

  /** Reads until the output matches. Returns the match. */
  async find(pattern: RegExp): Promise<string> {
    for (let text = "";;) {
      const { value, done } = await this.#output.read();
      if (done) throw new Error(`The output ended without ${pattern}: ${text}`);
      text += value;
      const [, found] = pattern.exec(text) ?? [];
      if (found !== undefined) return found;
    }
  }

  /** Presses Ctrl-C. Returns the exit code. */
  async interrupt(): Promise<number> {
    this.#child.kill("SIGINT");
    while (!(await this.#output.read()).done);
    return (await this.#child.status).code;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // The process has ended.
    }
    while (!(await this.#output.read()).done);
    await this.#child.status;
  }
}

/** Returns the output of a process, with its log. */
function textOf({ stdout, stderr }: Deno.ChildProcess): ReadableStream<string> {
  return new ReadableStream({
    async start(controller): Promise<void> {
      await Promise.all([stdout, stderr].map(async (stream) => {
        const texts = stream.pipeThrough(new TextDecoderStream());
        for await (const text of texts) controller.enqueue(text);
      }));
      controller.close();
    },
  });
}

/** Returns a command with the permissions that the usage names. */
export function command(
  args: readonly string[],
  stderr: "inherit" | "piped" = "inherit",
): Deno.Command {
  return new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", "--no-prompt", "--no-check", "--allow-net", "--allow-read"],
      ...["--config", CONFIG, CLI, ...args],
    ],
    env: { NO_COLOR: "1" },
    stdout: "piped",
    stderr,
  });
}
