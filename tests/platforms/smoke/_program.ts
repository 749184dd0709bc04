/** A child process that starts without a shell, on Linux, macOS and Windows. */
import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";

/** `true` on Windows, where a process cannot send Ctrl-C to another one. */
export const IS_WINDOWS: boolean = Deno.build.os === "windows";

/** Time after which a wait fails with the output so far, in ms. It only ends hangs. */
const LIMIT = 180_000;

/** Options of {@linkcode Program}. */
export interface ProgramOptions {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  /** All of its standard input. */
  readonly input?: Uint8Array | undefined;
}

/** A running program. Disposing kills it. */
export class Program implements AsyncDisposable {
  readonly #name: string;
  readonly #child: Deno.ChildProcess;
  readonly #output: Uint8Array[] = [];
  #text = "";
  #code: number | null = null;
  /** Resolves at the next output, and at the exit. */
  #changed = Promise.withResolvers<void>();

  constructor(command: readonly string[], { cwd, env, input }: ProgramOptions) {
    const [program = "", ...args] = command;
    this.#name = command.join(" ");
    this.#child = new Deno.Command(program, {
      args,
      cwd,
      env,
      // As in a terminal, signals go to a process group: launchers such as `npx` do not pass them all on.
      detached: !IS_WINDOWS,
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    this.#run(input);
  }

  /** Waits until its output or its errors match a pattern. Rejects if it exits first. */
  prints(pattern: RegExp): Promise<string> {
    return this.#until(`print ${pattern}`, () => pattern.exec(this.#text)?.[0]);
  }

  /** Waits for its exit, and resolves to its standard output. Rejects if it has another code. */
  async exits(code = 0): Promise<Buffer> {
    const actual = await this.#until("exit", () => this.#code ?? undefined);
    assertEquals(actual, code, `${this.#name} has printed:\n${this.#text}`);
    return Buffer.concat(this.#output);
  }

  /** Sends a signal, and resolves to the exit code. On Windows, it kills the program. */
  stop(signal: "SIGINT" | "SIGKILL"): Promise<number> {
    try {
      if (IS_WINDOWS) this.#child.kill("SIGKILL");
      else if (this.#code === null) Deno.kill(-this.#child.pid, signal);
    } catch {
      // The process has exited.
    }
    return this.#until("stop", () => this.#code ?? undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop("SIGKILL");
  }

  async #until<T>(goal: string, find: () => T | undefined): Promise<T> {
    let isLate = false;
    const timer = setTimeout(() => {
      isLate = true;
      this.#notify();
    }, LIMIT);
    try {
      for (;; await this.#changed.promise) {
        const found = find();
        if (found !== undefined) return found;
        assert(
          this.#code === null && !isLate,
          `${this.#name} did not ${goal}. It has printed:\n${this.#text}`,
        );
      }
    } finally {
      clearTimeout(timer);
    }
  }

  async #run(input: Uint8Array | undefined): Promise<void> {
    const { stdin, stdout, stderr, status } = this.#child;
    await Promise.all([
      // If the program does not read its input, its exit code says why.
      ReadableStream.from(input ? [input] : []).pipeTo(stdin).catch(() => {}),
      this.#read(stdout, this.#output),
      this.#read(stderr, []),
    ]);
    this.#code = (await status).code;
    this.#notify();
  }

  async #read(
    stream: ReadableStream<Uint8Array>,
    chunks: Uint8Array[],
  ): Promise<void> {
    const decoder = new TextDecoder();
    for await (const chunk of stream) {
      chunks.push(chunk);
      this.#text += decoder.decode(chunk, { stream: true });
      this.#notify();
    }
  }

  #notify(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}
