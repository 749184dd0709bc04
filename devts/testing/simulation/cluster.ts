/** The machines of a run: servers that start, stop and restart, their disks, and the database. */
import { hashText, isThenable } from "@devts/node/internal";
import { Disk } from "@devts/node/testing/internal";
import type { ObservedMachine } from "@devts/routing/internal";
import {
  seededRandom,
  type VirtualMachine,
  type VirtualMachineOptions,
  VirtualNetwork,
} from "@devts/routing/testing";
import { ConnectionError } from "@devts/transport";
import { Database } from "./database.ts";
import type { Outside } from "./env.ts";
import { type EventLoop, on, type Place } from "./event_loop.ts";
import { brief, Journal, WORK } from "./journal.ts";
import { Server, type Surroundings } from "./server.ts";
import type { AnyOptions } from "./types.ts";

/** Time for which a draining server waits for its requests, and then for its other work, in ms. */
const [REQUESTS, DRAIN] = [5_000, 10_000];

/** The run, as its cluster uses it. */
export interface Director {
  readonly options: AnyOptions;
  readonly loop: EventLoop;
  readonly promising: Set<string>;
  readonly reach: Surroundings["reach"];
  cannotStart(error: unknown): void;
}

export class Cluster implements Surroundings {
  readonly options: AnyOptions;
  readonly loop: EventLoop;
  readonly reach: Surroundings["reach"];
  readonly ids: readonly string[];
  readonly network: VirtualNetwork;
  readonly journal: Journal;
  readonly outside: Outside;
  readonly database: Database | null;
  /** The latest process of each server. */
  readonly servers: Map<string, Server> = new Map();
  /** The ids of the servers that cannot reach the database, once for each partition. */
  readonly cutOff: string[] = [];
  disks: Map<string, Disk> = new Map();
  env: unknown;
  /** The version of the application that servers start. */
  setup: AnyOptions["setup"];
  readonly #director: Director;
  readonly #seed: number;
  readonly #streams = new Map<string, () => number>();
  #deployed: Promise<void> = Promise.resolve();

  constructor(director: Director, seed: number) {
    const { servers: length = 3, database, setup } = director.options;
    ({ options: this.options, loop: this.loop, reach: this.reach } = director);
    [this.#director, this.#seed, this.setup] = [director, seed, setup];
    this.ids = Array.from({ length }, (_, n) => `s${n + 1}`);
    const jitter = 1 + 4 * (seed % 4);
    this.network = new VirtualNetwork({ seed, jitter, giveUp: 30_000 });
    this.journal = new Journal(() => this.network.clock.now());
    this.outside = {
      ...placeOf(this.#machine("outside", () => this.outside)),
      promising: director.promising,
      latencyOf: (path) => 1 + 150 * this.random(path) ** 3,
    };
    let code: Place | undefined = undefined;
    const db = placeOf(this.#machine("db", () => code));
    // The timeouts of PostgreSQL would end its only connection, so its code gets no timers.
    code = { ...db, clock: { ...db.clock, after: () => () => {} } };
    this.database = database ? new Database(database, db) : null;
  }

  /** The servers that take requests. */
  get ready(): Server[] {
    return [...this.servers.values()].filter(({ isReady }) => isReady);
  }

  /** Draws from a generator for one purpose, so that removing a fault changes little else. */
  random(purpose: string): number {
    const stream = this.#streams.get(purpose) ??
      seededRandom(hashText(`${this.#seed} ${purpose}`));
    this.#streams.set(purpose, stream);
    return stream();
  }

  isCutOff(id: string): boolean {
    return this.cutOff.includes(id);
  }

  async start(): Promise<void> {
    await this.database?.reset();
    await on(this.outside, 0);
    this.env = this.options.env?.();
    if (isThenable(this.env)) {
      throw new TypeError("`env` must return its fakes, and not a promise");
    }
    for (const id of this.ids) {
      this.#machine(id, () => this.servers.get(id), (one) => this.#boot(one));
      await on(this.outside, 1);
    }
    while (this.ready.length < this.ids.length) await on(this.outside, 100);
  }

  stop(server: Server, how: "links" | "silence" = "links"): void {
    if (!server.isAlive) return;
    this.loop.noteDeath();
    server.exit(how);
  }

  /** Kills a process at once, and starts the next one after a time in ms. */
  async restart(
    server: Server,
    time: number,
    how?: "links" | "silence",
  ): Promise<void> {
    if (!server.isAlive) return;
    this.stop(server, how);
    await on(this.outside, time + this.random("restart"));
    server.machine.restart();
  }

  /** Drains and restarts each server in turn, after the deploys that are under way. */
  deploy(first: string, setup: AnyOptions["setup"]): Promise<void> {
    return this.#deployed = this.#deployed.then(async () => {
      await on(this.outside, 0);
      const version = setup === this.options.next ? "next()" : "setup()";
      const text = `has restarted with ${version}`;
      this.setup = setup;
      for (const id of new Set([first, ...this.ids])) {
        const server = this.servers.get(id);
        if (server) await this.#drain(server);
        while (!this.servers.get(id)?.isReady) await on(this.outside, 100);
        if (this.options.next) this.journal.note(id, { kind: "fault", text });
      }
    });
  }

  async #drain(server: Server): Promise<void> {
    let isDrained = false;
    // A server that is starting may still have the previous version.
    while (server.isAlive && !server.isReady) await on(this.outside, 50);
    server.isReady = false;
    on(server, 0).then(async () => {
      // As in `exitOnSignal`, open requests end first.
      for (let n = 0; n < REQUESTS && server.requests.size > 0; n += 50) {
        await on(server, 50);
      }
      await server.node?.drain({ timeout: DRAIN }).finally(() =>
        isDrained = true
      );
    });
    while (server.isAlive && !isDrained) await on(this.outside, 50);
    await this.restart(server, 500);
  }

  #machine(
    id: string,
    place: () => Place | undefined,
    start: (machine: VirtualMachine) => void = () => {},
  ): VirtualMachine {
    const { loop } = this;
    const options: VirtualMachineOptions & ObservedMachine = {
      start,
      connectionError: ConnectionError,
      // If one machine starts another, the first event of the new one is nested in the current event.
      onEvent: () => loop.place ??= place() ?? null,
    };
    return this.network.machine(id, options);
  }

  #boot(machine: VirtualMachine): void {
    const { id } = machine;
    const server = new Server(this, machine);
    const disk = this.disks.getOrInsertComputed(
      id,
      () => new Disk({ selects: true }),
    );
    this.servers.set(id, server);
    const start = (): Promise<void> =>
      server.start(this.setup, disk).catch((error) => {
        if (!server.isAlive) return;
        const text = `cannot start: ${brief(error)}`;
        this.journal.note(id, { kind: "error", text });
        this.#director.cannotStart(error);
        // A process manager would start it again.
        return this.restart(server, 2_000);
      });
    machine.clock.after(1, () => WORK.run(undefined, start));
  }
}

function placeOf(machine: VirtualMachine): Place {
  const { clock, random } = machine;
  return { clock, random, wallClock: () => Math.floor(machine.wallClock()) };
}
