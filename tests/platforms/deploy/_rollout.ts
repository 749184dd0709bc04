/** Plays the orchestrator of a plan. Each container, and the database, is a host in a network of namespaces. */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import {
  Postgres,
  POSTGRES_BIN,
  sql,
} from "../../../devts/postgres/_server.ts";
import { Networks } from "../../harness/networks.ts";
import { type Command, Daemon, execute, untilPasses } from "../_daemons.ts";
import type { Image } from "./_image.ts";
import type { Container, DatabasePlan, Plan } from "./_plan.ts";

/** A container that keeps its host and its volume across restarts. Disposing kills it. */
class Server implements AsyncDisposable {
  readonly #container: Container;
  readonly #host: Command;
  readonly #command: Command;
  #daemon: Daemon;

  constructor(container: Container, host: Command, command: Command) {
    this.#container = container;
    this.#host = host;
    this.#command = [...host, ...command];
    this.#daemon = new Daemon(this.#command);
  }

  /** Resolves once its probes would not restart it. */
  async untilAlive(): Promise<void> {
    for (const probe of this.#container.liveness) {
      await this.#daemon.until(() => this.#run(probe));
    }
  }

  checkReady(): Promise<string> {
    return this.#run(this.#container.readiness);
  }

  untilReady(): Promise<void> {
    return this.#daemon.until(() => this.checkReady());
  }

  buy(): Promise<string> {
    const url = `http://127.0.0.1:${this.#container.port}/friday`;
    return this.#run(["curl", "-sS", "--noproxy", "*", "-X", "POST", url]);
  }

  /** Asserts that the server is PID 1, is not root, and cannot write to its image. */
  async assertConfined(): Promise<void> {
    const folder = `/proc/${await this.#pid()}`;
    const status = await Deno.readTextFile(`${folder}/status`);
    assertMatch(
      await Deno.readLink(`${folder}/root/proc/1/exe`),
      /\/(?:node|deno|bun)$/,
    );
    assertMatch(status, /^Uid:\s+[1-9]/m);
    assertMatch(
      await Deno.readTextFile(`${folder}/mounts`),
      /^\S+ \/ \S+ ro,/m,
    );
  }

  /** Stops it as an orchestrator does, and asserts that it exits by itself with 0. */
  async stop(): Promise<void> {
    Deno.kill(await this.#pid(), "SIGTERM");
    assertEquals(await this.#daemon.exited, 0, this.#daemon.output);
  }

  start(): void {
    this.#daemon = new Daemon(this.#command);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // The container would outlive bubblewrap.
    if (this.#daemon.isRunning) {
      Deno.kill(await untilPasses(() => this.#pid()), "SIGKILL");
    }
    await this.#daemon.exited;
  }

  /** Returns the id of the first process in the container, as this machine knows it. */
  async #pid(): Promise<number> {
    const { pid } = this.#daemon;
    const children = `/proc/${pid}/task/${pid}/children`;
    const first = parseInt(await Deno.readTextFile(children));
    assert(first > 0, "The container has no process");
    return first;
  }

  #run(command: Command): Promise<string> {
    return execute([...this.#host, ...command]);
  }
}

/** Returns the files of a stopped database that accepts its role from the network. */
async function prepare({ user, password }: DatabasePlan): Promise<Postgres> {
  const database = await Postgres.start();
  await sql(database.url, `create role ${user} login password '${password}'`);
  await sql(database.url, `create database ${user} owner ${user}`);
  await database.crash();
  await database.write("data/pg_hba.conf", "host all all all md5");
  return database;
}

/** Starts a plan, sells seats at each server, replaces one server after the other, and then all at once. */
export async function rollOut(image: Image, plan: Plan): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const hosts = [
    ...plan.containers.map(({ names }, at) => ({ name: `c${at}`, names })),
    { name: "db", names: plan.database ? [plan.database.host] : [] },
  ];
  const networks = stack.use(
    await Networks.make(hosts.map(({ name }) => ({ name, networks: ["lan"] }))),
  );
  const lines = hosts.flatMap(({ name, names }) =>
    names.map((alias) => `${networks.address(name, "lan")} ${alias}\n`)
  );
  await Deno.writeTextFile(`${folder}/hosts`, lines.join(""));
  await Deno.writeTextFile(`${folder}/resolv.conf`, "");

  async function startServer(
    container: Container,
    at: number,
  ): Promise<Server> {
    const volume = `${folder}/volume${at}`;
    if (container.volume) await image.copy(container.volume, volume);
    const mounts = {
      "/etc/hosts": `${folder}/hosts`,
      "/etc/resolv.conf": `${folder}/resolv.conf`,
      ...container.volume && { [container.volume]: volume },
    };
    const command = image.command({ ...container, mounts });
    return stack.use(new Server(container, networks.on(`c${at}`), command));
  }
  async function startDatabase(plan: DatabasePlan): Promise<void> {
    const { folder } = stack.use(await prepare(plan));
    const { uid, gid } = await Deno.stat(folder);
    const command = [
      ...networks.on("db"),
      ...["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"],
      ...[`${POSTGRES_BIN}/postgres`, "-D", "data", "-F", "-h", "*", "-k", ""],
    ];
    stack.use(new Daemon(command, { cwd: folder }, "SIGQUIT"));
  }

  // The first server has to wait: for the database, or for the other voters.
  const servers: Server[] = [];
  for (const [at, container] of plan.containers.entries()) {
    const server = await startServer(container, at);
    servers.push(server);
    if (at > 0) continue;
    await server.untilAlive();
    await assertRejects(() => server.checkReady());
  }
  assertEquals(servers.length, 3);
  if (plan.database) await startDatabase(plan.database);

  let seats = 0;
  async function sellAt(servers: readonly Server[]): Promise<void> {
    for (const server of servers) await server.untilReady();
    for (const server of servers) {
      assertEquals(await server.buy(), `seat ${++seats}`);
    }
  }
  await sellAt(servers);
  for (const server of servers) {
    await server.assertConfined();
    await server.stop();
    await sellAt(servers.filter((other) => other !== server));
    server.start();
    await sellAt(servers);
  }
  await Promise.all(servers.map((server) => server.stop()));
  for (const server of servers) server.start();
  await sellAt(servers);
}
