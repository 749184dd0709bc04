import { linesOf } from "../lib/lines.ts";

/** An example that runs as a child process. Disposing kills it. */
export interface Process extends AsyncDisposable {
  /** The lines that it has printed to standard output and standard error. */
  readonly lines: readonly string[];
  /** Resolves after the process has ended and `lines` is complete. */
  readonly status: Promise<Deno.CommandStatus>;
  /**
   * Waits for a line that matches the pattern.
   *
   * Rejects if the process ends without one, or if the signal aborts.
   */
  line(pattern: RegExp, options?: LineOptions): Promise<RegExpExecArray>;
  /** Writes a line to its standard input. */
  type(line: string): Promise<void>;
  /** Ends its standard input. */
  endInput(): Promise<void>;
  /** Sends a signal. Has no effect after the process has ended. */
  kill(signal: Deno.Signal): void;
}

/** Options of {@linkcode Process.line}. */
export interface LineOptions {
  /** Index of the first line to check. `lines.length` skips earlier lines. @default {0} */
  readonly since?: number;
  /** Stops waiting. */
  readonly signal?: AbortSignal;
}

/** Options of {@linkcode start}. */
export interface StartOptions {
  /** Permissions of the process, as flags of Deno. @default {those that its documentation names} */
  readonly permissions?: readonly string[];
  /** Called with each printed line. @default {no function} */
  readonly print?: (line: string) => void;
  /** Folder in which it runs. @default {that of the caller} */
  readonly cwd?: string;
  /** Further environment variables. @default {none, and no DATABASE_URL} */
  readonly env?: Readonly<Record<string, string>>;
  /** Another runtime, which starts the copy of the example in `cwd`. @default {Deno} */
  readonly runtime?: string | undefined;
  /** A command that runs it, such as `ip netns exec NAME`. @default {none} */
  readonly through?: readonly string[];
}

/**
 * Starts an example.
 *
 * @param script Its file in `examples/`, such as `events/web.ts`. With the option `permissions`, it can be any URL.
 */
export function start(
  script: string,
  args: readonly string[],
  options: StartOptions = {},
): Process {
  return new ChildProcess(script, args, options);
}

class ChildProcess implements Process {
  readonly lines: string[] = [];
  readonly status: Promise<Deno.CommandStatus>;
  readonly #script: string;
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  /** Called after each line, and when the process ends. */
  readonly #waiting = new Set<() => void>();
  #ended = false;

  constructor(
    script: string,
    args: readonly string[],
    {
      permissions = permissionsOf(script),
      print = () => {},
      cwd = ".",
      env,
      runtime,
      through = [],
    }: StartOptions,
  ) {
    this.#script = script;
    const command = runtime === undefined
      ? [
        "run",
        "--no-prompt",
        ...permissions,
        new URL(script, import.meta.resolve("../")).href,
      ]
      : [script];
    const [program, ...rest] = [...through, runtime ?? Deno.execPath()];
    this.#child = new Deno.Command(program, {
      args: [...rest, ...command, ...args],
      cwd,
      // Colours are up to the program that prints these lines.
      env: { NO_COLOR: "1", DATABASE_URL: "", ...env },
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    this.#input = this.#child.stdin.getWriter();
    this.status = this.#run(print);
  }

  line(
    pattern: RegExp,
    { since = 0, signal }: LineOptions = {},
  ): Promise<RegExpExecArray> {
    const { promise, resolve, reject } = Promise.withResolvers<
      RegExpExecArray
    >();
    let next = since;
    const check = (): void => {
      for (; next < this.lines.length; next++) {
        const match = pattern.exec(this.lines[next] ?? "");
        if (match) return resolve(match);
      }
      if (signal?.aborted) return reject(signal.reason);
      if (this.#ended) {
        reject(
          new Error(
            `${this.#script} ended, and ${pattern} was not among its lines`,
          ),
        );
      }
    };
    this.#waiting.add(check);
    signal?.addEventListener("abort", check);
    check();
    return promise.finally(() => {
      this.#waiting.delete(check);
      signal?.removeEventListener("abort", check);
    });
  }

  async type(line: string): Promise<void> {
    await this.#input.write(new TextEncoder().encode(`${line}\n`));
  }

  endInput(): Promise<void> {
    return this.#input.close();
  }

  kill(signal: Deno.Signal): void {
    try {
      this.#child.kill(signal);
    } catch {
      // The process has ended.
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.kill("SIGKILL");
    await this.status;
  }

  async #run(print: (line: string) => void): Promise<Deno.CommandStatus> {
    const { stdout, stderr, status } = this.#child;
    await Promise.all([this.#read(stdout, print), this.#read(stderr, print)]);
    const ended = await status;
    await this.#input.close().catch(() => {});
    this.#ended = true;
    this.#checkLines();
    return ended;
  }

  async #read(
    stream: ReadableStream<Uint8Array>,
    print: (line: string) => void,
  ): Promise<void> {
    for await (const line of linesOf(stream)) {
      this.lines.push(line);
      print(line);
      this.#checkLines();
    }
  }

  #checkLines(): void {
    for (const check of this.#waiting) check();
  }
}

/**
 * Returns the permissions that the documentation of an example names. Files may be in any folder:
 * tests use temporary ones.
 */
function permissionsOf(script: string): string[] {
  const text = Deno.readTextFileSync(new URL(`../${script}`, import.meta.url));
  const [documentation = ""] = text.split("*/", 1);
  const flags = documentation.match(/--(allow|unstable)-\S+/g) ?? [];
  return [...new Set(flags)].map((flag) =>
    /^--allow-(read|write)/.exec(flag)?.[0] ?? flag
  );
}
