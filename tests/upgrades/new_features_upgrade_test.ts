/** Rolling deploys on three processes with SQLite: new features, and an old file. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { freePort } from "../../tools/runner/_ports.ts";
import { ROOT } from "../../tools/members.ts";
import type { Settings } from "../harness/new_features_program.ts";
import { Server } from "../harness/postgres_fleet.ts";

const PROGRAM = new URL("../harness/new_features_program.ts", import.meta.url);
const IDS = ["a", "b", "c"];

class Servers extends AsyncDisposableStack {
  readonly #folder = this.adopt(
    Deno.makeTempDirSync(),
    (folder) => Deno.remove(folder, { recursive: true }),
  );
  readonly #addresses = Object.fromEntries(
    IDS.map((id) => [id, `tcp://127.0.0.1:${freePort()}`]),
  );
  readonly #running = new Map<string, Server>();
  #writes = 0;

  get(id: string): Server {
    const server = this.#running.get(id);
    assert(server);
    return server;
  }

  pathOf(id: string): string {
    return `${this.#folder}/${id}.db`;
  }

  async start(id: string, isNew: boolean): Promise<void> {
    const [path, addresses] = [this.pathOf(id), this.#addresses];
    const settings: Settings = { id, path, addresses, isNew };
    const server = this.use(
      new Server([
        ...[Deno.execPath(), "run", "-A", "--no-check", "--config"],
        ...[new URL("deno.json", ROOT).pathname, PROGRAM.pathname],
        JSON.stringify(settings),
      ]),
    );
    this.#running.set(id, server);
    await server.ask("ready");
  }

  async stop(id: string): Promise<void> {
    const server = this.get(id);
    server.signal("SIGTERM");
    assertEquals(await server.exited, 0, server.log);
    assert(!server.log.includes("ERROR"), server.log);
  }

  async replace(id: string, isNew: boolean): Promise<void> {
    await this.stop(id);
    await this.start(id, isNew);
  }

  /** Writes to all new features, and checks that they have all earlier writes. */
  async write(id: string): Promise<void> {
    const server = this.get(id);
    assertEquals(await server.ask("write"), [++this.#writes], server.log);
  }
}

Deno.test("new features work from the first server, through restarts, a kill and a rollback", async () => {
  await using servers = new Servers();
  await Promise.all(IDS.map((id) => servers.start(id, false)));
  await servers.replace("c", true);
  await servers.write("c");
  for (const id of ["a", "b"]) {
    await servers.stop(id);
    await servers.write("c");
    await servers.start(id, false);
  }
  // Only the servers that never had the features are left with their data.
  await servers.get("c").kill();
  await servers.replace("a", true);
  await servers.write("a");
  await servers.start("c", false);
  await servers.replace("a", false);
  for (const id of IDS) {
    await servers.replace(id, true);
    await servers.write(id);
  }
});

Deno.test("a server with an old copy of its file exits, and no write is lost", async () => {
  await using servers = new Servers();
  await Promise.all(IDS.map((id) => servers.start(id, true)));
  await servers.write("a");
  await servers.stop("c");
  const [path, copy] = [servers.pathOf("c"), servers.pathOf("copy")];
  await Deno.copyFile(path, copy);
  await servers.start("c", true);
  await servers.write("c");
  await servers.stop("c");
  await Deno.rename(copy, path);
  await assertRejects(() => servers.start("c", true), Error, "an old copy");
  await servers.write("b");
});
