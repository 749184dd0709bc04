import { freePort } from "../../tools/runner/_ports.ts";

/** Folders that may have the server. On Debian, `PATH` may lack `/usr/sbin`. */
const FOLDERS: readonly string[] = [
  ...(Deno.env.get("PATH") ?? "").split(":"),
  "/usr/sbin",
];

/** Path of the installed `nats-server`, if there is one. */
export const SERVER: string | undefined = FOLDERS
  .map((folder) => `${folder}/nats-server`).find(isFile);

function isFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

/** A process of `nats-server` on the loopback address. It keeps its port when it restarts. */
export class NatsServer implements AsyncDisposable {
  /** Content of the configuration file at the next start. */
  config = "";
  #file: string | null = null;
  readonly #port = freePort();
  readonly #clusterPort = freePort();
  readonly #other: NatsServer | null;
  #child: Deno.ChildProcess | null = null;
  #read: Promise<void> = Promise.resolve();

  constructor(other: NatsServer | null) {
    this.#other = other;
  }

  /** URL of the server. */
  get url(): string {
    return `nats://127.0.0.1:${this.#port}`;
  }

  /** Starts a server, in a cluster with `other`. Resolves once it accepts connections. */
  static async start(
    other: NatsServer | null = null,
    config = "",
  ): Promise<NatsServer> {
    const server = new NatsServer(other);
    server.config = config;
    await server.restart();
    return server;
  }

  /** Starts the server again after it was killed. */
  async restart(): Promise<void> {
    this.#file ??= await Deno.makeTempFile({ suffix: ".conf" });
    await Deno.writeTextFile(this.#file, this.config);
    const child = new Deno.Command(SERVER ?? "nats-server", {
      args: [
        ...["-c", this.#file],
        ...["-a", "127.0.0.1", "-p", `${this.#port}`],
        ...["--cluster_name", "test"],
        ...["--cluster", `nats://127.0.0.1:${this.#clusterPort}`],
        ...this.#other === null
          ? []
          : ["--routes", `nats://127.0.0.1:${this.#other.#clusterPort}`],
      ],
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    this.#child = child;
    // A server that has ended by itself cannot be killed.
    child.status.then(() => {
      if (this.#child === child) this.#child = null;
    });
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#read = this.#listen(child, resolve).then((text) =>
      reject(new Error(`nats-server ended before it was ready: ${text}`))
    );
    await promise;
  }

  /** Kills the server. */
  async kill(): Promise<void> {
    const child = this.#child;
    if (child === null) return;
    this.#child = null;
    child.kill("SIGKILL");
    await child.status;
    await this.#read;
  }

  /** Suspends the server. On Linux it resolves once all its threads are stopped. */
  async pause(): Promise<void> {
    const child = this.#child;
    if (child === null) return;
    child.kill("SIGSTOP");
    if (Deno.build.os !== "linux") return;
    const tasks = `/proc/${child.pid}/task`;
    for await (const { name } of Deno.readDir(tasks)) {
      const stopped = /^State:\s+T/m;
      while (!stopped.test(await Deno.readTextFile(`${tasks}/${name}/status`)));
    }
  }

  /** Continues a suspended server. */
  resume(): void {
    this.#child?.kill("SIGCONT");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
    if (this.#file !== null) await Deno.remove(this.#file);
    this.#file = null;
  }

  /** Reads the log until the server ends. Returns it. */
  async #listen(
    child: Deno.ChildProcess,
    ready: () => void,
  ): Promise<string> {
    let text = "";
    for await (
      const part of child.stderr.pipeThrough(new TextDecoderStream())
    ) {
      text += part;
      if (text.includes("Server is ready")) ready();
    }
    return text;
  }
}
