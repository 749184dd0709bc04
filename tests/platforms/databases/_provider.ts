/** The servers of a database provider: two versions, a pooler, a proxy, and Patroni. All listen on loopback. */
import { assert } from "@std/assert";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { sql } from "../../../devts/postgres/_server.ts";
import { freePort } from "../../../tools/runner/_ports.ts";
import {
  type Command,
  Daemon,
  execute,
  type Setting,
  variableOf,
} from "../_daemons.ts";

/** The folders with the programs of the newest PostgreSQL, and of the major version before it. */
export const NEW_BIN: string = variableOf("databases", "NEW_POSTGRES_BIN");
export const OLD_BIN: string = variableOf("databases", "OLD_POSTGRES_BIN");
const ETCD = variableOf("databases", "ETCD");
/** PostgreSQL and PgBouncer refuse to run as root. */
const NOBODY = Deno.uid() === 0 ? { uid: 65_534, gid: 65_534 } : null;

/** Creates the role of the application, which never is a superuser. */
const CREATE_ROLE = `create role app login password 'password';
  grant create on database postgres to app;
  grant create on schema public to app`;

/** Returns the URL of the database on a port, for the application or for the superuser. */
export function urlOf(port: number, role: "app" | "admin"): string {
  return `postgres://${role}:password@127.0.0.1:${port}/postgres`;
}

/** Runs statements as the superuser, each in its own transaction. */
export async function administer(
  port: number,
  ...statements: readonly string[]
): Promise<void> {
  for (const text of statements) await sql(urlOf(port, "admin"), text);
}

/** The data folder of PostgreSQL. */
export interface Database {
  readonly port: number;
  readonly data: string;
  start(): Promise<unknown>;
  /** Stops it without a checkpoint, so it loses its unlogged tables. */
  crash(): Promise<unknown>;
}

/** An address in front of a database. */
export interface Endpoint {
  readonly port: number;
  /** The port to which new connections lead. They are held until it resolves. */
  target: Promise<number>;
}

/** Two servers of Patroni behind one address. */
export interface PatroniCluster {
  readonly port: number;
  /** Waits for a synchronous standby, and makes it the primary. */
  switchOver(): Promise<void>;
}

/** Starts servers in a folder of its own. Disposing stops them, and removes it. */
export class Provider implements AsyncDisposable {
  readonly #stack = new AsyncDisposableStack();
  readonly #folder = Deno.makeTempDirSync();
  #databases = 0;

  constructor() {
    if (NOBODY) Deno.chownSync(this.#folder, NOBODY.uid, NOBODY.gid);
    this.#stack.defer(() => Deno.remove(this.#folder, { recursive: true }));
  }

  /** Runs a script of the shell, with the newest client programs. */
  shell(script: string, variables: Record<string, string>): Promise<string> {
    const bash = ["bash", "-euo", "pipefail", "-c", script];
    return execute(bash, this.#setting(variables));
  }

  /** Creates a data folder. */
  async initialize(
    bin: string,
    port: number,
    settings: readonly string[] = [],
  ): Promise<Database> {
    const data = `${this.#folder}/data${this.#databases++}`;
    await this.#run([
      ...[`${bin}/initdb`, "-D", data, "-U", "admin", "-A", "trust"],
      ...["-E", "UTF8", "--locale=C", "--data-checksums", "--no-sync"],
    ]);
    const lines = [
      `port = ${port}`,
      "listen_addresses = '127.0.0.1'",
      "unix_socket_directories = ''",
      "fsync = off",
      ...settings,
    ];
    await Deno.writeTextFile(`${data}/postgresql.conf`, lines.join("\n"));
    const control = [`${bin}/pg_ctl`, "-D", data, "-l", `${data}.log`];
    const start = () => this.#run([...control, "start"]);
    const crash = () => this.#run([...control, "-m", "immediate", "stop"]);
    this.#stack.defer(async () => {
      const isRunning = await this.#run([...control, "status"])
        .then(() => true, () => false);
      if (isRunning) await crash();
    });
    return { port, data, start, crash };
  }

  /** Starts a database that has the role of the application. */
  async database(bin: string, ...settings: string[]): Promise<Database> {
    const database = await this.initialize(bin, freePort(), settings);
    await database.start();
    await administer(database.port, CREATE_ROLE);
    return database;
  }

  /** Starts a proxy. */
  async endpoint(target: number): Promise<Endpoint> {
    const endpoint = { port: freePort(), target: Promise.resolve(target) };
    const sockets = new Set<Socket>();
    const track = (socket: Socket): Socket => {
      sockets.add(socket);
      return socket.on("error", () => {})
        .on("close", () => sockets.delete(socket));
    };
    const server = createServer({ noDelay: true }, async (near) => {
      track(near);
      const port = await endpoint.target;
      if (near.destroyed) return;
      const far = track(connect({ port, host: "127.0.0.1", noDelay: true }));
      far.on("close", () => near.end());
      near.on("close", () => far.destroy()).pipe(far).pipe(near);
    });
    await once(server.listen(endpoint.port, "127.0.0.1"), "listening");
    this.#stack.defer(async () => {
      for (const socket of sockets) socket.destroy();
      await once(server.close(), "close");
    });
    return endpoint;
  }

  /** Starts PgBouncer in transaction mode, and returns its port. */
  async pooler(target: number, ...settings: string[]): Promise<number> {
    const port = freePort();
    const config = await this.#write("pooler.ini", [
      "[databases]",
      `postgres = host=127.0.0.1 port=${target}`,
      "[pgbouncer]",
      "listen_addr = 127.0.0.1",
      `listen_port = ${port}`,
      "unix_socket_dir =",
      "auth_type = scram-sha-256",
      `auth_file = ${await this.#write("users", ['"app" "password"'])}`,
      "pool_mode = transaction",
      ...settings,
    ]);
    await this.#start(["pgbouncer", config])
      .until(() => sql(urlOf(port, "app"), "select"));
    return port;
  }

  /** Starts etcd, a primary, a synchronous standby, and HAProxy. */
  async patroni(bin: string): Promise<PatroniCluster> {
    const store = await this.#startEtcd();
    let primary = await this.#startMember(bin, "one", store, "primary");
    let standby = await this.#startMember(bin, "two", store, "sync");
    await administer(primary.port, CREATE_ROLE);
    const port = freePort();
    const config = await this.#write("haproxy.cfg", [
      "global",
      "  maxconn 200",
      "listen database",
      `  bind 127.0.0.1:${port}`,
      "  timeout connect 4s",
      "  timeout client 30m",
      "  timeout server 30m",
      "  option httpchk GET /primary",
      "  default-server inter 1s fall 3 rise 2 on-marked-down shutdown-sessions",
      ...[primary, standby].map(({ name, port, api }) =>
        `  server ${name} 127.0.0.1:${port} check port ${api}`
      ),
    ]);
    // At first, HAProxy takes both for the primary.
    const proxy = this.#start(["haproxy", "-f", config]);
    await proxy.until(async () => {
      await sql(urlOf(port, "app"), "select");
      assert(proxy.output.includes("database/two is DOWN"));
    });
    return {
      port,
      async switchOver() {
        await standby.becomes("sync");
        await ask(primary.api, "switchover", {
          method: "POST",
          body: JSON.stringify({
            leader: primary.name,
            candidate: standby.name,
          }),
        });
        await standby.becomes("primary");
        [primary, standby] = [standby, primary];
      },
    };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }

  async #startEtcd(): Promise<number> {
    const port = freePort();
    const [client, peer] = [port, freePort()]
      .map((port) => `http://127.0.0.1:${port}`);
    await this.#start([
      ETCD,
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=default=${peer}`,
      "--unsafe-no-fsync",
    ]).until(() => ask(port, "health"));
    return port;
  }

  async #startMember(
    bin: string,
    name: string,
    store: number,
    role: Role,
  ): Promise<Member> {
    const [port, api] = [freePort(), freePort()];
    const at = (port: number) => ({
      listen: `127.0.0.1:${port}`,
      "connect_address": `127.0.0.1:${port}`,
    });
    const config = await this.#write(`${name}.yml`, [JSON.stringify({
      scope: "shop",
      name,
      restapi: at(api),
      etcd3: { host: `127.0.0.1:${store}` },
      watchdog: { mode: "off" },
      bootstrap: {
        dcs: { "loop_wait": 2, "synchronous_mode": true },
        initdb: [{ encoding: "UTF8" }, { auth: "trust" }, "no-sync"],
      },
      postgresql: {
        ...at(port),
        "data_dir": `${this.#folder}/${name}`,
        "bin_dir": bin,
        pgpass: `${this.#folder}/${name}.pgpass`,
        parameters: { "unix_socket_directories": this.#folder, fsync: "off" },
        authentication: {
          superuser: { username: "admin", password: "password" },
          replication: { username: "standby", password: "password" },
        },
      },
    })]);
    // On SIGTERM, Patroni also stops its PostgreSQL.
    const daemon = this.#start(["patroni", config], "SIGTERM");
    const becomes = (role: Role) => daemon.until(() => ask(api, role));
    await becomes(role);
    return { name, port, api, becomes };
  }

  #setting(variables: Record<string, string> = {}): Setting {
    const PATH = `${NEW_BIN}:/usr/sbin:/usr/bin:/sbin:/bin`;
    const env = { PATH, HOME: this.#folder, ...variables };
    return { cwd: this.#folder, clearEnv: true, env, ...NOBODY };
  }

  #run(command: Command): Promise<string> {
    return execute(command, this.#setting());
  }

  #start(command: Command, signal?: Deno.Signal): Daemon {
    return this.#stack.use(new Daemon(command, this.#setting(), signal));
  }

  async #write(name: string, lines: readonly string[]): Promise<string> {
    const path = `${this.#folder}/${name}`;
    await Deno.writeTextFile(path, `${lines.join("\n")}\n`);
    return path;
  }
}

type Role = "primary" | "sync";

/** A server of Patroni, with the ports of its PostgreSQL and of its API. */
interface Member {
  readonly name: string;
  readonly port: number;
  readonly api: number;
  becomes(role: Role): Promise<void>;
}

/** Sends an HTTP request, and rejects unless it succeeds. */
async function ask(
  port: number,
  path: string,
  init?: RequestInit,
): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${port}/${path}`, init);
  assert(response.ok, await response.text());
}
