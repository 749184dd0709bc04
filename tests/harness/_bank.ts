/** Servers of `_bank_program.ts` under load, the faults that they suffer, and their audit. */
import { setTimeout as sleep } from "node:timers/promises";
import { assertEquals } from "@std/assert";
import { eventually } from "../../node/tests/_support.ts";
import { TEST_CONFIG } from "../../tools/members.ts";
import { type Books, faultsOf } from "./_bank_books.ts";
import type { Settings } from "./_bank_program.ts";
import { Server } from "./postgres_fleet.ts";

const PROGRAM = new URL("./_bank_program.ts", import.meta.url).pathname;
/** Time between two orders, in ms, and the most orders that wait for an answer from one server. */
const PACE = 40;
const MAX_OPEN = 4;

export class Bank extends AsyncDisposableStack {
  /** The orders that a server has confirmed. */
  readonly acknowledged = new Set<number>();
  readonly #settingsOf: (index: number) => Settings;
  readonly #all: Server[] = [];
  readonly #servers: Server[] = [];
  /** The orders that wait for an answer, with their servers. */
  readonly #open = new Map<Promise<unknown>, Server>();
  readonly #undone = new Set<number>();
  #orders = 0;
  #timer: ReturnType<typeof setInterval> | undefined;

  constructor(settingsOf: (index: number) => Settings) {
    super();
    this.#settingsOf = settingsOf;
    this.defer(() => clearInterval(this.#timer));
  }

  /** The ends of the logs of all servers so far. */
  get log(): string {
    return this.#all.map(({ log }) => log.slice(-3_000)).join("\n");
  }

  /** Starts the servers, opens the accounts, and starts the load. */
  async open(count: number): Promise<void> {
    await Promise.all(Array.from({ length: count }, (_, n) => this.#start(n)));
    await this.#at(0).ask("open");
    await this.load();
  }

  /** Sends orders to all servers in turn. None is repeated, so one that fails may or may not take effect. */
  async load(): Promise<void> {
    let turn = 0;
    this.#timer ??= setInterval(() => {
      // Not in step with the kinds of orders.
      const server = this.#at((turn++ >> 1) % this.#servers.length);
      const open = [...this.#open.values()].filter((one) => one === server);
      if (open.length >= MAX_OPEN) return;
      const order = this.#orders++;
      const answer: Promise<unknown> = server.ask("order", `${order}`)
        .then(() => this.acknowledged.add(order), () => {})
        .finally(() => this.#open.delete(answer));
      this.#open.set(answer, server);
    }, PACE);
    await this.progress();
  }

  /** Resolves once further orders are acknowledged. */
  async progress(): Promise<void> {
    const goal = this.acknowledged.size + 20;
    await this.#until(() => this.acknowledged.size >= goal);
  }

  /**
   * Kills servers while a call, a job and a message have had an effect and are not acknowledged. The call is at the
   * given server. Owners choose the workers of the other two, so up to all servers die.
   */
  async killInHandlers(index: number): Promise<void> {
    await this.#askAll("trap", "job", "message");
    await this.#at(index).ask("trap", "call", "job", "message");
    await this.#until(async () =>
      new Set((await this.#askAll("trapped")).flat()).size === 3
    );
    await this.#askAll("trap");
    const trapped = await this.#askAll("trapped");
    await Promise.all(
      trapped.map((places, at) => [places].flat().length > 0 && this.kill(at)),
    );
  }

  /** Kills the owner of the queue or the topic while that has items in its outbox. */
  async killOwner(source: "queue" | "topic"): Promise<void> {
    const owner = await this.fillOutbox(source);
    await this.#at(owner).kill();
    await this.#askAll("journal", "open");
    await this.kill(owner);
  }

  /** Closes the journal until the servers restart. Resolves to the owner of a source once items wait there. */
  async fillOutbox(source: "queue" | "topic"): Promise<number> {
    await this.#askAll("journal", "closed");
    let owner = -1;
    await this.#until(async () => {
      const counts = await this.#askAll("stuck", source);
      owner = counts.findIndex((count) => Number(count) > 0);
      return owner >= 0;
    });
    return owner;
  }

  /** Kills a server, and starts it again. */
  async kill(index: number): Promise<void> {
    await this.#at(index).kill();
    await this.#start(index);
  }

  /** Stops a server for a time in ms, and at least until the others work without it. */
  async pause(index: number, time: number): Promise<void> {
    this.#at(index).signal("SIGSTOP");
    await Promise.all([sleep(time), this.progress()]);
    this.#at(index).signal("SIGCONT");
  }

  /** Gives each server a fifth of its CPU time, with stalls of up to 2 s, for a time in ms. */
  async starve(time: number): Promise<void> {
    const end = performance.now() + time;
    await Promise.all(this.#servers.map(async (server) => {
      while (performance.now() < end) {
        const stall = 2_000 * Math.random() ** 2;
        server.signal("SIGSTOP");
        await sleep(stall);
        server.signal("SIGCONT");
        await sleep(stall / 4);
      }
    }));
  }

  /** Replaces a server gracefully. */
  async deploy(index: number): Promise<void> {
    const server = this.#at(index);
    server.signal("SIGTERM");
    assertEquals(await server.exited, 0, server.log);
    await this.#start(index);
  }

  /** Backs up under load, kills all servers, and restores the file on new ones. Stops the load. */
  async recover(
    file: string,
    mode: "snapshot" | "freeze",
    afterKill: () => void = () => {},
  ): Promise<void> {
    const before = new Set(this.acknowledged);
    assertEquals(await this.#at(0).ask("backup", file, mode), null);
    if (mode === "snapshot") await this.progress();
    await Promise.all(this.#servers.map((server) => server.kill()));
    await this.#unload();
    if (mode === "snapshot") {
      for (let order = 0; order < this.#orders; order++) {
        if (before.has(order)) continue;
        this.acknowledged.delete(order);
        this.#undone.add(order);
      }
    }
    afterKill();
    await Promise.all(this.#servers.map((_, index) => this.#start(index)));
    await this.#at(0).ask("restore", file);
  }

  /**
   * Stops the load, and returns the faults in the books. As items may be under way, it reads them again until they
   * are as expected, or for two minutes.
   */
  async audit(
    isExpected = (faults: string[]): boolean => faults.length === 0,
  ): Promise<string[]> {
    await this.#unload();
    const server = this.#at(0);
    const step = Number(await server.ask("step"));
    let faults: string[] = [];
    await eventually(async () => {
      await sleep(250);
      const isIdle = await server.ask("isIdle");
      const books: Books = JSON.parse(String(await server.ask("books")));
      faults = faultsOf(books, this.acknowledged, this.#undone);
      if (!isIdle) faults.push("jobs or messages wait");
      if (await server.ask("step") === step) faults.push("ring: it stands");
      return isExpected(faults);
    }).catch((error) => faults.unshift(String(error)));
    return faults;
  }

  #at(index: number): Server {
    const server = this.#servers[index];
    if (!server) throw new RangeError(`There is no server ${index}`);
    return server;
  }

  async #start(index: number): Promise<void> {
    const server = this.use(
      new Server([
        ...[Deno.execPath(), "run", "-A", "--no-check", "--config"],
        ...[TEST_CONFIG, PROGRAM, JSON.stringify(this.#settingsOf(index))],
      ]),
    );
    this.#all.push(server);
    this.#servers[index] = server;
    await server.ask("ready");
  }

  /** A server that is down answers `null`. */
  #askAll(verb: string, ...args: string[]): Promise<unknown[]> {
    return Promise.all(
      this.#servers.map((one) => one.ask(verb, ...args).catch(() => null)),
    );
  }

  async #unload(): Promise<void> {
    clearInterval(this.#timer);
    this.#timer = undefined;
    await Promise.all(this.#open.keys());
  }

  async #until(isMet: () => boolean | Promise<boolean>): Promise<void> {
    await eventually(isMet).catch((cause) => {
      throw new Error(this.log, { cause });
    });
  }
}
