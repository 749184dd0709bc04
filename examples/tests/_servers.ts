/** Three servers of an example, which tests kill, stop and restart while clients use them. */
import { type Process, start } from "./_process.ts";
import { freePort } from "../../tools/runner/_ports.ts";

/** Time after which a client sends a request to the next server, in ms. */
const PATIENCE = 5_000;

const IDS: readonly number[] = [1, 2, 3];

const pause = (ms: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, ms));

/** A file in `examples/`, or a file with the configuration of another checkout. */
export type Program = string | {
  readonly script: string;
  readonly config: string;
};

/** The servers 1, 2 and 3 of an example, with their files in a folder of their own. */
export class Servers implements AsyncDisposable {
  /** The lines that all servers have printed so far. */
  readonly lines: string[] = [];
  readonly #program: Program;
  readonly #env: Readonly<Record<string, string>>;
  readonly #folder = Deno.makeTempDirSync({ prefix: "devts_servers_" });
  readonly #ports = freePort([1, 2, 3, 11, 12, 13, 21, 22, 23]);
  readonly #processes = new Map<number, Process>();
  /** The servers that a test has ended. */
  readonly #ended = new WeakSet<Process>();
  /** The last output of those that have exited by themselves. */
  readonly #crashes: string[] = [];
  #next = 0;

  /** Starts them, with further environment variables. */
  constructor(program: Program, env: Readonly<Record<string, string>> = {}) {
    this.#env = env;
    this.#program = program;
    for (const id of IDS) this.start(id);
  }

  /** Starts a server, again if it has run before. Another program makes that a deploy. */
  start(id: number, program: Program = this.#program): void {
    const [script, ...flags] = typeof program === "string"
      ? [program]
      : [program.script, "--config", program.config];
    const process = start(script, [`${id}`, `${this.#ports}`], {
      permissions: ["-A", "--no-check", ...flags],
      cwd: this.#folder,
      env: { PORT: `${this.#ports + id}`, ...this.#env },
      print: (line) => this.lines.push(`${id}: ${line}`),
    });
    this.#processes.set(id, process);
    process.status.then(({ code, signal }) => {
      if (this.#ended.has(process)) return;
      const output = process.lines.slice(-30).join("\n");
      this.#crashes.push(
        `Server ${id} has exited with ${signal ?? code}:\n${output}`,
      );
    });
  }

  /** Sends a signal to a server. With one that ends it, resolves to its exit code. */
  async signal(id: number, signal: Deno.Signal): Promise<number | undefined> {
    const process = this.#processes.get(id);
    process?.kill(signal);
    if (!process || /STOP|CONT/.test(signal)) return;
    this.#ended.add(process);
    return (await process.status).code;
  }

  /** Address of a path at a server. */
  url(id: number, path: string, scheme = "http"): string {
    return `${scheme}://127.0.0.1:${this.#ports + id}${path}`;
  }

  /** Gets a path from one server, and fails unless the status is 200. */
  async get(id: number, path: string, cookie = ""): Promise<void> {
    const response = await fetch(this.url(id, path), { headers: { cookie } });
    const text = await response.text();
    if (response.status === 200) return;
    throw new Error(
      `Cannot get ${path} from server ${id}: ${response.status} ${text}`,
    );
  }

  /** Sends a request to one server after the other, until one accepts or refuses it. */
  async fetch(path: string, init: RequestInit = {}): Promise<Response> {
    for (;;) {
      init.signal?.throwIfAborted();
      const id = this.#next++ % 3 + 1;
      try {
        const signal = AbortSignal.timeout(PATIENCE);
        const response = await fetch(this.url(id, path), { ...init, signal });
        const body = await response.text();
        const { status, headers } = response;
        if (status < 500) {
          return new Response(status === 204 ? null : body, {
            status,
            headers,
          });
        }
      } catch {
        // The server does not run, or hangs.
      }
      await pause(50);
    }
  }

  /**
   * Kills a server and starts it again, and stops each one until its keys have moved. Then kills,
   * stops and restarts servers at random for the number of seconds in the variable `SECONDS`.
   *
   * @param read Reads the keys of the test at a server, without a retry. If a stopped server owns
   * one, this resolves only after another server has taken it over.
   */
  async trouble(read: (id: number) => Promise<void>): Promise<void> {
    await this.ready();
    await read(1);
    await this.signal(1, "SIGKILL");
    this.start(1);
    await this.#answers(1);
    // A test cannot know which server owns its keys.
    for (const id of IDS) {
      await this.signal(id, "SIGSTOP");
      await read(id % 3 + 1);
      await this.signal(id, "SIGCONT");
    }
    const end = performance.now() +
      1_000 * Number(Deno.env.get("SECONDS") ?? 0);
    while (performance.now() < end) {
      const id = 1 + Math.floor(3 * Math.random());
      const kind = Math.floor(3 * Math.random());
      if (kind === 0) {
        await this.signal(id, "SIGSTOP");
        await pause(5_000 + 10_000 * Math.random());
        await this.signal(id, "SIGCONT");
      } else {
        await this.signal(id, kind === 1 ? "SIGKILL" : "SIGTERM");
        await pause(3_000 * Math.random());
        this.start(id);
        await this.#answers(id);
      }
      await pause(4_000 * Math.random());
    }
  }

  /** Waits until all servers answer requests. */
  async ready(): Promise<void> {
    for (const id of IDS) await this.#answers(id);
  }

  /** Waits until a server answers requests. It may lack the newest data then. */
  async #answers(id: number): Promise<void> {
    const isUp = () =>
      fetch(this.url(id, "/")).then((response) => response.text())
        .then(() => true, () => false);
    while (!await isUp()) {
      if (this.#crashes.length > 0) throw new Error(this.#crashes.join("\n"));
      await pause(100);
    }
  }

  /** Waits for a line of a server. */
  async line(id: number, pattern: RegExp): Promise<void> {
    await this.#processes.get(id)?.line(pattern);
  }

  /** Ends the servers. Rejects if one has exited by itself. */
  async [Symbol.asyncDispose](): Promise<void> {
    for (const process of this.#processes.values()) {
      this.#ended.add(process);
      await process[Symbol.asyncDispose]();
    }
    await Deno.remove(this.#folder, { recursive: true });
    if (this.#crashes.length > 0) throw new Error(this.#crashes.join("\n"));
  }
}
