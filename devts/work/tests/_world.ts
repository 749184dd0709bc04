/** One server with a feature under test, in virtual time. A supervisor restarts it after a crash. */
import { Node, type WorkFailure } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import type { ObjectsOptions } from "@devts/node/objects";
import { type Repeats, repeatsOf } from "@devts/node/internal";
import { simulatedParts } from "@devts/node/testing";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { Disk } from "../../../node/objects/tests/_small.ts";
import { Log } from "../../../node/tests/_support.ts";
import { FROM } from "../../../tests/harness/seeds.ts";
import type { RetryRules } from "../attempts/retries.ts";

/** Time after which a server that has crashed runs again, in ms. */
const RESTART = 1_000;

/** The part of their context that all handlers have. */
export interface Context {
  readonly attempt?: number;
  readonly isRepeated?: boolean;
  readonly signal: AbortSignal;
}

/** Handles the item with a name. */
export type Handler = (item: string, context: Context) => unknown;

/** A feature on one server. */
export interface Handle {
  readonly ready: Promise<unknown>;
  /** What the failure of an attempt says of its handler. */
  readonly reported: Pick<WorkFailure, "kind" | "name">;
  submit(item: string): Promise<unknown>;
  /** Resolves to true if every item is done or has failed. */
  isIdle(): Promise<boolean>;
  failed(): Promise<string[]>;
  /** Lets a failed item run again. */
  retry(item: string): Promise<unknown>;
  /** Starts a further worker. Missing if the feature has none. */
  work?(handler: Handler): AsyncDisposable;
}

/** Adds a feature to a node. Without a handler, a feature with workers starts none. */
export type Feature = (
  node: Node,
  options: ObjectsOptions,
  rules: Partial<RetryRules>,
  handler: Handler | null,
  name?: string,
) => Handle;

/** A call of a handler. */
export interface Call extends Pick<Context, "attempt" | "isRepeated"> {
  readonly item: string;
  readonly at: number;
}

interface Server {
  readonly node: Node;
  readonly handle: Handle;
}

export class World {
  readonly calls: Call[] = [];
  /** The events `failure` of all servers. */
  readonly failures: WorkFailure[] = [];
  readonly log: Log = new Log();
  crashes = 0;
  /** Those of all servers so far. */
  readonly #repeats: Repeats[] = [];
  readonly #network = new VirtualNetwork({ seed: FROM, latency: 2 });
  readonly #machine: VirtualMachine;
  #server: Server | null = null;

  /** `handlerOf` returns the handler of all servers, or `null` to start none. */
  static async start(
    feature: Feature,
    handlerOf: (world: World) => Handler | null,
    rules: Partial<RetryRules> = {},
  ): Promise<World> {
    const world = new World(feature, handlerOf, rules);
    await world.#started();
    return world;
  }

  private constructor(
    feature: Feature,
    handlerOf: (world: World) => Handler | null,
    rules: Partial<RetryRules>,
  ) {
    const [registers, disk] = [memoryRegisters(), new Disk()];
    const handler = handlerOf(this);
    const recorded: Handler | null = handler && ((item, context) => {
      const { attempt = 0, isRepeated = false } = context;
      this.calls.push({ item, attempt, isRepeated, at: this.clock.now() });
      return handler(item, context);
    });
    this.#machine = this.#network.machine("A", {
      start: (machine) => {
        const node = new Node({ ...simulatedParts(machine), logger: this.log });
        node.onSystem("failure", (failure) => this.failures.push(failure));
        const options = { registers, copies: 1, storage: disk.attach(machine) };
        this.#server = {
          node,
          handle: feature(node, options, rules, recorded),
        };
        this.#repeats.push(...node.use("repeats", repeatsOf));
      },
    });
  }

  get clock(): VirtualNetwork["clock"] {
    return this.#network.clock;
  }

  get server(): Server {
    if (this.#server) return this.#server;
    throw new TypeError("The server is down");
  }

  /** The reason of each repeat that a server has counted. */
  get repeats(): string[] {
    return this.#repeats.flatMap(({ counts }) => Object.entries(counts))
      .flatMap(([reason, count]) => Array<string>(count).fill(reason));
  }

  /** The lines about repeats. */
  get loggedRepeats(): string[] {
    return this.log.lines.map(({ text }) => text).filter((line) =>
      line.includes("may run again")
    );
  }

  /** Returns the calls for an item. */
  callsOf(item: string): Call[] {
    return this.calls.filter((call) => call.item === item);
  }

  submit(...items: string[]): Promise<unknown> {
    const { handle } = this.server;
    return this.clock.settle(
      Promise.all(items.map((one) => handle.submit(one))),
    );
  }

  /** Resolves after a time in ms, or when a signal aborts. It never does if the server crashes. */
  sleep(time: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      this.#machine.clock.after(time, resolve);
      signal?.addEventListener("abort", () => resolve());
    });
  }

  /** Kills the server. A handler returns the result, which never settles. */
  crash(): Promise<never> {
    this.crashes++;
    this.#server = null;
    this.#machine.crash();
    this.clock.after(RESTART, () => this.#machine.restart());
    return new Promise(() => {});
  }

  /** Replaces the server. Its handlers get a second to finish. */
  async deploy(): Promise<void> {
    await this.clock.settle(this.server.node.drain({ timeout: 1_000 }));
    this.#server = null;
    this.#machine.crash();
    this.#machine.restart();
    await this.#started();
  }

  /** Waits for up to two hours until all items have ended. Resolves to the failed ones. */
  async finish(): Promise<string[]> {
    for (let pause = 100; pause < 3_600_000 && this.crashes < 20; pause *= 2) {
      await this.clock.pass(pause);
      const server = this.#server;
      let isIdle = false;
      server?.handle.isIdle().then((is) => isIdle = is, () => {});
      await this.clock.pass(100);
      if (isIdle && server) {
        return await this.clock.settle(server.handle.failed());
      }
    }
    throw new Error("Some items have not ended");
  }

  async #started(): Promise<void> {
    await this.clock.passUntil(() => this.#server !== null);
    await this.clock.settle(this.server.handle.ready);
  }
}
