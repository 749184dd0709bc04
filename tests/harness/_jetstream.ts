import { startBroker } from "../../bench/peers/broker.ts";
import { SERVER } from "../../routing/nats/_nats_server.ts";
import { freePort } from "../../tools/runner/_ports.ts";

/**
 * One or more NATS servers with JetStream. They keep their ports and files when they restart.
 * More than one form a cluster, whose servers can be suspended and cut off from the others.
 */
export class JetStreamServers implements AsyncDisposable {
  readonly #folder: string;
  readonly #config: string;
  readonly #room: string;
  readonly #ports: readonly number[];
  readonly #routes: readonly number[];
  readonly #relays = new Relays();
  readonly #running: (AsyncDisposableStack | null)[];
  readonly #pids: number[] = [];

  private constructor(
    folder: string,
    count: number,
    config: string,
    room: string,
  ) {
    this.#folder = folder;
    this.#config = config;
    this.#room = room;
    this.#ports = Array.from({ length: count }, () => freePort());
    this.#routes = count > 1 ? this.#ports.map(() => freePort()) : [];
    this.#running = this.#ports.map(() => null);
  }

  /**
   * Starts servers. `config` is added to their configuration. The first one stores no more than
   * `room`, such as `"100KB"`.
   */
  static async start(
    count = 1,
    config = "",
    room = "10GB",
  ): Promise<JetStreamServers> {
    const folder = await Deno.makeTempDir();
    const servers = new JetStreamServers(folder, count, config, room);
    await Promise.all(servers.#ports.keys().map((at) => servers.restart(at)));
    return servers;
  }

  get urls(): readonly string[] {
    return this.#ports.map((port) => `nats://127.0.0.1:${port}`);
  }

  /** Starts a server that was killed. */
  async restart(at = 0): Promise<void> {
    const file = `${this.#folder}/${at}.conf`;
    await Deno.writeTextFile(
      file,
      `server_name: "server-${at}"
      listen: "127.0.0.1:${this.#ports[at]}"
      jetstream {
        store_dir: "${this.#folder}/${at}"
        max_file_store: ${at === 0 ? this.#room : "10GB"}
      }
      ${this.#cluster(at)}
      ${this.#config}`,
    );
    const running = new AsyncDisposableStack();
    this.#running[at] = running;
    const { pid } = await startBroker(running, {
      command: SERVER ?? "nats-server",
      args: ["-c", file],
      log: "stderr",
      ready: /Server is ready/,
    });
    this.#pids[at] = pid;
  }

  /** Kills a server. */
  async kill(at = 0): Promise<void> {
    await this.#running[at]?.disposeAsync();
    this.#running[at] = null;
  }

  /** Suspends a server. */
  pause(at: number): void {
    Deno.kill(this.#pids[at] ?? 0, "SIGSTOP");
  }

  /** Continues a suspended server. */
  resume(at: number): void {
    Deno.kill(this.#pids[at] ?? 0, "SIGCONT");
  }

  /** Cuts a server off from the others, but not from its clients. `null` ends that. */
  isolate(at: number | null): void {
    this.#relays.isolate(at);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#ports.keys().map((at) => this.kill(at)));
    this.#relays.close();
    await Deno.remove(this.#folder, { recursive: true });
  }

  /** Returns the configuration of the cluster. All routes go through relays. */
  #cluster(at: number): string {
    const own = this.#routes[at];
    if (own === undefined) return "";
    const routes = this.#routes.flatMap((port, to) =>
      to === at ? [] : `"nats://127.0.0.1:${this.#relays.open(at, to, port)}"`
    );
    // Servers also connect to addresses that they learn from others, past the relays.
    return `cluster {
      name: test
      listen: "127.0.0.1:${own}"
      advertise: "127.0.0.1:${this.#relays.refuse()}"
      routes: [${routes}]
    }`;
  }
}

/** Relays for TCP connections between servers. They hold back all data of an isolated one. */
class Relays {
  readonly #listeners = new Map<string, Deno.TcpListener>();
  #isolated: number | null = null;
  #changed = Promise.withResolvers<void>();

  /** Returns the port at which one server reaches the port of another one. */
  open(from: number, to: number, port: number): number {
    const relay = async (near: Deno.Conn): Promise<void> => {
      const far = await Deno.connect({ hostname: "127.0.0.1", port });
      await Promise.all([
        near.readable.pipeThrough(this.#gate(from, to)).pipeTo(far.writable),
        far.readable.pipeThrough(this.#gate(from, to)).pipeTo(near.writable),
      ]);
    };
    return this.#listen(`${from} ${to}`, (near) => {
      relay(near).catch(() => near.close()).catch(() => {});
    });
  }

  /** Returns a port that closes all connections. */
  refuse(): number {
    return this.#listen("", (connection) => connection.close());
  }

  isolate(at: number | null): void {
    this.#isolated = at;
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }

  close(): void {
    this.isolate(null);
    for (const listener of this.#listeners.values()) listener.close();
  }

  #gate(...ends: number[]): TransformStream<Uint8Array, Uint8Array> {
    return new TransformStream({
      transform: async (bytes, out) => {
        while (this.#isolated !== null && ends.includes(this.#isolated)) {
          await this.#changed.promise;
        }
        out.enqueue(bytes);
      },
    });
  }

  #listen(name: string, accept: (connection: Deno.Conn) => void): number {
    const known = this.#listeners.get(name);
    if (known) return known.addr.port;
    const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    this.#listeners.set(name, listener);
    (async () => {
      for await (const connection of listener) accept(connection);
    })();
    return listener.addr.port;
  }
}
