/** Identical servers on one database, with clients that remember all that was acknowledged. */
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { ROOT } from "../../tools/members.ts";
import { CommandProcess } from "./command_process.ts";
import type { Json } from "./json.ts";

const PROGRAM = new URL("./postgres_program.ts", import.meta.url).pathname;
const ROOMS = Array.from({ length: 24 }, (_, i) => `room ${i}`);
/** Number of clients, and their pause between two requests, in ms. */
const CLIENTS = 6;
const PACE = 20;

/** Returns the command of a server on Deno. */
export function commandOf(): string[] {
  const config = new URL("deno.json", ROOT).pathname;
  return [
    Deno.execPath(),
    "run",
    "-A",
    "--no-check",
    "--config",
    config,
    PROGRAM,
  ];
}

/** A process of `postgres_program.ts`. */
export class Server extends CommandProcess {
  /** Sends a command, and resolves to its result. */
  async ask(verb: string, ...args: string[]): Promise<Json> {
    return (await this.command(verb, args)).value ?? null;
  }
}

/** The servers of one application, behind a load balancer. */
export class Fleet implements AsyncDisposable {
  /** The servers that get requests. */
  readonly serving: Server[] = [];
  /** Errors of requests whose server stayed. */
  readonly failures: string[] = [];
  /** Number of acknowledged requests. */
  acknowledged = 0;
  /** The longest time that one of those took whose server stayed, in ms. */
  longest = 0;
  readonly #url: string;
  readonly #secret = encodeSecret(createSecret());
  readonly #all: Server[] = [];
  readonly #lines = new Map(ROOMS.map((room) => [room, new Set<string>()]));
  readonly #jobs: string[] = [];
  readonly #sessions: string[] = [];
  #clients: Promise<void>[] = [];
  #isLoaded = false;
  #requests = 0;

  constructor(url: string) {
    this.#url = url;
  }

  /** Starts a server, and resolves once it is ready. Commas separate several secrets. */
  async start(
    { secret = this.#secret, command = commandOf() } = {},
  ): Promise<Server> {
    const server = new Server([...command, this.#url, secret]);
    this.#all.push(server);
    await server.ask("owned");
    this.serving.push(server);
    return server;
  }

  /** Takes a server out of the load balancer, and sends it a signal. */
  async signal(server: Server, signal: Deno.Signal): Promise<void> {
    this.serving.splice(this.serving.indexOf(server), 1);
    server.signal(signal);
    if (signal !== "SIGSTOP") await server.exited;
  }

  /** Sends a signal to the first servers. */
  async signalFirst(count: number, signal: Deno.Signal): Promise<void> {
    await Promise.all(
      this.serving.slice(0, count).map((one) => this.signal(one, signal)),
    );
  }

  /** Starts the clients. */
  load(): void {
    this.#isLoaded = true;
    this.#clients = Array.from({ length: CLIENTS }, async () => {
      while (this.#isLoaded) {
        await this.#request(this.#requests++);
        await new Promise((resolve) => setTimeout(resolve, PACE));
      }
    });
  }

  /** Resolves once further requests were acknowledged, enough to have reached every room. */
  async progress(count = 3 * ROOMS.length): Promise<void> {
    const goal = this.acknowledged + count;
    await this.until(() => this.acknowledged >= goal);
  }

  /** Resolves once each server owns its share of the partitions. */
  balanced(): Promise<void> {
    return this.until(async () => {
      const owned = await Promise.all(
        this.serving.map((one) => one.ask("owned")),
      );
      return owned.every((count) => Number(count) > 160 / owned.length);
    });
  }

  /** Resolves once a condition holds, and rejects with the logs after three minutes. */
  async until(isMet: () => boolean | Promise<boolean>): Promise<void> {
    for (const end = Date.now() + 180_000; !await isMet();) {
      if (Date.now() > end) {
        throw new Error(`${isMet} stays false:\n${this.log}`);
      }
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  }

  /** The logs of all servers. */
  get log(): string {
    return this.#all.map(({ log }) => log.slice(-3_000)).join("\n");
  }

  /** Stops the clients, and returns what was acknowledged and is missing, or is there twice. */
  async losses(): Promise<string[]> {
    await this.#unload();
    const [server] = this.serving;
    if (!server) throw new Error("No server runs");
    const losses: string[] = [];
    const check = async (
      what: string,
      verb: string,
      id: string,
      expected: Json,
    ): Promise<void> => {
      const value = await server.ask(verb, id).catch(String);
      if (JSON.stringify(value) !== JSON.stringify(expected)) {
        losses.push(`${what} ${id}: ${value}`);
      }
    };
    for (const [room, lines] of this.#lines) {
      const stored = [await server.ask("lines", room)].flat();
      const once = new Set(stored);
      if (once.size < stored.length) losses.push(`${room} has a line twice`);
      for (const line of lines) {
        if (!once.has(line)) losses.push(`line ${line}`);
      }
    }
    await Promise.all(
      this.#sessions.map((id) => check("session", "session", id, { id })),
    );
    for (const id of this.#jobs) await check("job", "result", id, `sent ${id}`);
    return losses;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isLoaded = false;
    await Promise.all(this.#all.map((one) => one[Symbol.asyncDispose]()));
    await this.#unload();
  }

  async #unload(): Promise<void> {
    this.#isLoaded = false;
    await Promise.all(this.#clients);
  }

  async #request(n: number): Promise<void> {
    const server = this.serving[Math.floor(n / 3) % this.serving.length];
    if (!server) return;
    const id = `request-${n}`;
    const room = ROOMS[Math.floor(Math.random() * ROOMS.length)] ?? "";
    const begun = performance.now();
    const answer =
      (n % 3 === 0
        ? server.ask("say", room, id).then(() => this.#lines.get(room)?.add(id))
        : n % 3 === 1
        ? server.ask("add", id).then(() => this.#jobs.push(id))
        : server.ask("logIn", id).then(() => this.#sessions.push(id)))
        .then(() => {
          this.acknowledged++;
          if (!this.serving.includes(server)) return;
          this.longest = Math.max(this.longest, performance.now() - begun);
        }, (error) => {
          if (this.serving.includes(server)) this.failures.push(String(error));
        });
    // A client does not wait for a server that the load balancer has dropped.
    let isAnswered = false;
    answer.then(() => isAnswered = true);
    while (!isAnswered && this.serving.includes(server)) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, 100);
      await Promise.race([answer, promise]);
      clearTimeout(timer);
    }
  }
}
