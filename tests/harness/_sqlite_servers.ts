/** Runs `sqlite_server_program.ts` in each runtime. */
import { assert } from "@std/assert";
import { ROOT } from "../../tools/members.ts";

const PROGRAM = new URL("sqlite_server_program.ts", import.meta.url).pathname;

/** Returns the command that runs the program with a file. */
export type Runtime = (path: string) => readonly string[];

export function deno(root: URL, ...flags: string[]): string[] {
  const config = new URL("deno.json", root).pathname;
  return [Deno.execPath(), "run", "--no-check", "--no-prompt", ...flags]
    .concat("--config", config, PROGRAM);
}

// The worker thread loads its module from this checkout.
export const fileAlone: Runtime = (path) =>
  deno(ROOT, `--allow-read=${path},${ROOT.pathname}`, `--allow-write=${path}`);

export const RUNTIMES: Record<string, Runtime> = {
  "deno": () => deno(ROOT, "-A"),
  // It cannot ask the system for its locks, as on macOS.
  "deno with few permissions": () => deno(ROOT, "-RW"),
  ...Object.fromEntries(
    Deno.env.get("RUNTIMES")?.split(",").map((
      name,
    ) => [name, () => [name, PROGRAM]]) ?? [],
  ),
};

/** A process with the file open. */
export class Server {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<string>;
  #text = "";
  /** Its first line. */
  state = "";

  constructor(
    [command = "", ...args]: readonly string[],
    env: Record<string, string> = {},
  ) {
    this.#child = new Deno.Command(command, {
      args,
      env,
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    this.#input = this.#child.stdin.getWriter();
    this.#output = this.#child.stdout.pipeThrough(new TextDecoderStream())
      .getReader();
  }

  async line(): Promise<string> {
    while (!this.#text.includes("\n")) {
      const { value } = await this.#output.read();
      assert(value !== undefined, "The server has exited");
      this.#text += value;
    }
    const [line = "", ...rest] = this.#text.split("\n");
    this.#text = rest.join("\n");
    return line;
  }

  async ask(command: string): Promise<string> {
    await this.#input.write(new TextEncoder().encode(`${command}\n`));
    return await this.line();
  }

  /** Lets it read files, which drops its locks on them, and pauses it before it can take them again. */
  async dropLocks(ends: string): Promise<void> {
    await this.ask(`read ${ends}`);
    this.#child.kill("SIGSTOP");
  }

  resume(): void {
    this.#child.kill("SIGCONT");
  }

  async kill(): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // It has exited.
    }
    await this.#child.status;
    await this.#output.cancel();
    await this.#input.abort().catch(() => {});
  }
}
