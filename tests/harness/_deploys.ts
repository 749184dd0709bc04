/** Servers of `deploys_program.ts` that replace each other under traffic. */
import { assertEquals } from "@std/assert";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { propertiesOf } from "@devts/node/internal";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import type { Settings } from "./deploys_program.ts";
import { Server } from "./postgres_fleet.ts";

const PROGRAM = new URL("./deploys_program.ts", import.meta.url).pathname;
/** Number of handlers that each round of traffic starts. */
const HANDLERS = 5;

export class Deploys extends AsyncDisposableStack {
  readonly #url: string;
  readonly #secret = encodeSecret(createSecret());
  readonly #ledger = this.adopt(
    Deno.makeTempFileSync(),
    (file) => Deno.remove(file),
  );
  readonly #servers: Server[] = [];

  constructor(url: string) {
    super();
    this.#url = url;
  }

  /** The logs of all servers. */
  get log(): string {
    return this.#servers.map(({ log }) => log).join("");
  }

  /** The starts of handlers so far. */
  get #starts(): string[] {
    return Deno.readTextFileSync(this.#ledger).split("\n").slice(0, -1);
  }

  /** Those that have repeated an earlier one. */
  get repeated(): string[] {
    const seen = new Set<string>();
    return this.#starts.filter((one) => seen.size === seen.add(one).size);
  }

  /** Starts a server, and resolves once it is ready. */
  async start({ callOnly = false } = {}): Promise<Server> {
    const [secret, url, ledger] = [this.#secret, this.#url, this.#ledger];
    const settings: Settings = { secret, url, ledger, callOnly };
    const server = this.use(
      new Server([
        ...[Deno.execPath(), "run", "-A", "--no-check", "--config"],
        ...[new URL("deno.json", ROOT).pathname, PROGRAM],
        JSON.stringify(settings),
      ]),
    );
    this.#servers.push(server);
    await server.ask("ready");
    return server;
  }

  /** Resolves once enough further handlers have started that some are long ones. */
  async progress(): Promise<void> {
    const goal = this.#starts.length + 10 * HANDLERS;
    await eventually(() => this.#starts.length >= goal);
  }

  /** Stops a server gracefully. */
  async stop(server: Server): Promise<void> {
    server.signal("SIGTERM");
    assertEquals(await server.exited, 0, server.log);
  }

  /** Ends the traffic of a client, and checks that each handler has run once. */
  async check(client: Server): Promise<void> {
    const { rounds, errors } = propertiesOf(await client.ask("finish"));
    const [starts, repeated] = [this.#starts, this.repeated];
    assertEquals(
      { repeated, errors, handlers: starts.length },
      { repeated: [], errors: [], handlers: HANDLERS * Number(rounds) },
      `${repeated.length} of ${starts.length} handlers ran again: ${repeated}\n${errors}\n${this.log}`,
    );
  }
}
