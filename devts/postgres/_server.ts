/** PostgreSQL and PgBouncer as child processes on free ports. Tests that need them are skipped if they are not installed. */
import pg from "pg";
import { fixture } from "../../tools/runner/_fixtures.ts";
import { freePort } from "../../tools/runner/_ports.ts";

/** Time in which a server must accept connections, in ms. */
const START_LIMIT = 120_000;
/** PostgreSQL and PgBouncer refuse to run as root. */
const NOBODY = Deno.build.os !== "windows" && Deno.uid() === 0
  ? { uid: 65_534, gid: 65_534 }
  : null;

function find(name: string, folders: readonly string[]): string | undefined {
  const path = (Deno.env.get("PATH") ?? "").split(":");
  return [...folders, ...path].find((folder) => {
    try {
      return Deno.statSync(`${folder}/${name}`).isFile;
    } catch {
      return false;
    }
  });
}

/** The folder with `postgres` and `initdb`: `POSTGRES_BIN`, or where Debian installs them. */
export const POSTGRES_BIN: string | undefined = find("initdb", [
  Deno.env.get("POSTGRES_BIN") ?? "",
  ...Array.from({ length: 12 }, (_, i) => `/usr/lib/postgresql/${24 - i}/bin`),
]);
/** The folder with `pgbouncer`. */
export const PGBOUNCER_BIN: string | undefined = find("pgbouncer", [
  "/usr/sbin",
]);

/** The password of the role `postgres`. It has characters that a URL must encode. */
export const PASSWORD = "p@ss/w#rd?:%";

/** Runs statements on a new connection, and returns the rows of the last one. */
export async function sql(
  url: string,
  text: string,
  values?: unknown[],
): Promise<Record<string, unknown>[]> {
  const client = new pg.Client(url);
  client.on("error", () => {});
  try {
    await client.connect();
    return [await client.query(text, values)].flat().at(-1)?.rows ?? [];
  } finally {
    await client.end();
  }
}

/** A server process with a folder of its own. */
class Service implements AsyncDisposable {
  readonly port = freePort();
  protected child: Deno.ChildProcess | null = null;
  #log = Promise.resolve("");

  protected constructor(readonly folder: string) {}

  protected static async makeFolder(): Promise<string> {
    const folder = await Deno.makeTempDir();
    if (NOBODY) await Deno.chown(folder, NOBODY.uid, NOBODY.gid);
    return folder;
  }

  /** The URL of the database `postgres`. */
  get url(): string {
    return this.urlOf("postgres");
  }

  urlOf(database: string, user = "postgres", password = PASSWORD): string {
    return `postgres://${user}:${
      encodeURIComponent(password)
    }@127.0.0.1:${this.port}/${database}`;
  }

  protected async spawn(program: string, args: string[]): Promise<void> {
    const child = this.child = new Deno.Command(program, {
      args,
      cwd: this.folder,
      stdout: "null",
      stderr: "piped",
      ...NOBODY,
    }).spawn();
    this.#log = new Response(child.stderr).text();
    let hasExited = false;
    child.status.then(() => hasExited = true);
    for (const end = Date.now() + START_LIMIT;;) {
      const error = await sql(this.url, "select").then(() => null, String);
      if (error === null) return;
      if (hasExited) {
        throw new Error(`${program} has exited: ${await this.#log}`);
      }
      if (Date.now() > end) {
        throw new Error(`${program} does not answer: ${error}`);
      }
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }

  /** Ends the process at once. PostgreSQL then loses its unflushed commits, as in a crash. */
  async crash(): Promise<void> {
    const { child } = this;
    this.child = null;
    child?.kill("SIGQUIT");
    await child?.status;
    await this.#log;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.crash();
    await Deno.remove(this.folder, { recursive: true });
  }
}

/** PostgreSQL. It keeps its port and its data when it starts again. */
export class Postgres extends Service {
  /** Settings of the next start. */
  settings: Record<string, string> = {};
  /** The id of the WAL writer, while it is stopped. */
  #stopped: number | null = null;

  static async start(settings: Record<string, string> = {}): Promise<Postgres> {
    // `initdb` takes a second of CPU time, and a copy of its files much less.
    const template = await fixture("postgres", Postgres.#initialize);
    const server = new Postgres(
      await (template === null
        ? Postgres.#initialize()
        : Postgres.#copyFiles(template)),
    );
    server.settings = settings;
    await server.restart();
    return server;
  }

  /** Returns a new folder with the data of a template, and the same owner. */
  static async #copyFiles(template: string): Promise<string> {
    const folder = await Service.makeFolder();
    const { success, stderr } = await new Deno.Command("cp", {
      args: ["-Rp", `${template}/data`, folder],
    }).output();
    if (!success) throw new Error(new TextDecoder().decode(stderr));
    return folder;
  }

  /** Returns a new folder with the data of an empty server. */
  static async #initialize(): Promise<string> {
    const folder = await Service.makeFolder();
    await Deno.writeTextFile(`${folder}/password`, PASSWORD);
    const { success, stderr } = await new Deno.Command(
      `${POSTGRES_BIN}/initdb`,
      {
        args: [
          "-D",
          "data",
          "-U",
          "postgres",
          "--pwfile=password",
          "-A",
          "md5",
          "-E",
          "UTF8",
          "--no-locale",
          "--no-sync",
        ],
        cwd: folder,
        ...NOBODY,
      },
    ).output();
    if (!success) throw new Error(new TextDecoder().decode(stderr));
    return folder;
  }

  /** Runs a client program such as `pg_dump` in the folder of the server. */
  async run(program: string, ...args: string[]): Promise<void> {
    const { success, stderr } = await new Deno.Command(
      `${POSTGRES_BIN}/${program}`,
      { args, cwd: this.folder, ...NOBODY },
    ).output();
    if (!success) throw new Error(new TextDecoder().decode(stderr));
  }

  /** Starts a server with all commits so far, and no later ones: a promoted standby, or a snapshot of the files. */
  async copy(kind: "standby" | "snapshot"): Promise<Postgres> {
    const copy = new Postgres(await Service.makeFolder());
    await copy.run(
      "pg_basebackup",
      "-d",
      this.url,
      "-D",
      "data",
      "-c",
      "fast",
      "--no-sync",
    );
    if (kind === "standby") await copy.write("data/standby.signal", "");
    await copy.restart();
    if (kind === "standby") await sql(copy.url, "select pg_promote()");
    return copy;
  }

  /** The id of the first process. */
  get pid(): number {
    return this.child?.pid ?? 0;
  }

  /**
   * Stops the WAL writer until the next crash, which then loses the commits that did not wait for the disk. A running
   * one saves each full page at once, whatever `wal_writer_delay` says.
   */
  async stopWalWriter(): Promise<void> {
    const query =
      "select pid, wait_event from pg_stat_activity where backend_type = 'walwriter'";
    const pid = Number((await sql(this.url, query))[0]?.pid);
    for (;;) {
      Deno.kill(pid, "SIGSTOP");
      this.#stopped = pid;
      // Anywhere else, it may hold a lock that commits need.
      const [state] = await sql(this.url, query);
      if (state?.wait_event === "WalWriterMain") return;
      Deno.kill(pid, "SIGCONT");
      await sql(this.url, "select pg_sleep(0.01)");
    }
  }

  override async crash(): Promise<void> {
    const crashed = super.crash();
    // PostgreSQL would wait 5 s for it.
    if (this.#stopped !== null) Deno.kill(this.#stopped, "SIGKILL");
    this.#stopped = null;
    await crashed;
  }

  /** Crashes the server if it runs, and starts it. */
  async restart(): Promise<void> {
    await this.crash();
    const settings = {
      "listen_addresses": "127.0.0.1",
      "unix_socket_directories": "",
      // The machine does not crash, and a sync of all files at each recovery takes long.
      fsync: "off",
      ...this.settings,
    };
    await this.spawn(`${POSTGRES_BIN}/postgres`, [
      "-D",
      "data",
      "-p",
      `${this.port}`,
      ...Object.entries(settings).flatMap((pair) => ["-c", pair.join("=")]),
    ]);
  }

  /** Writes a file that only the server can read, such as a key, and returns its path. */
  async write(name: string, text: string): Promise<string> {
    const path = `${this.folder}/${name}`;
    await Deno.writeTextFile(path, text, { mode: 0o600 });
    if (NOBODY) await Deno.chown(path, NOBODY.uid, NOBODY.gid);
    return path;
  }
}

/** PgBouncer in transaction mode. */
export class PgBouncer extends Service {
  /** @param hosts The addresses to listen on, with commas. */
  static async start(
    server: Postgres,
    hosts = "127.0.0.1",
  ): Promise<PgBouncer> {
    const pooler = new PgBouncer(await Service.makeFolder());
    await Deno.writeTextFile(
      `${pooler.folder}/users`,
      `"postgres" "${PASSWORD}"\n`,
    );
    await Deno.writeTextFile(
      `${pooler.folder}/config.ini`,
      `[databases]
* = host=127.0.0.1 port=${server.port}
[pgbouncer]
listen_addr = ${hosts}
listen_port = ${pooler.port}
unix_socket_dir =
auth_type = md5
auth_file = users
pool_mode = transaction
default_pool_size = 5
server_login_retry = 1
log_connections = 0
log_disconnections = 0
`,
    );
    await pooler.spawn(`${PGBOUNCER_BIN}/pgbouncer`, ["config.ini"]);
    return pooler;
  }

  override async crash(): Promise<void> {
    this.child?.kill("SIGKILL");
    await this.child?.status;
    this.child = null;
    await super.crash();
  }
}
