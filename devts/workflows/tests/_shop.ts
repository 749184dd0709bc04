/** One server with workflows and queues in virtual time, in which handlers can take seconds. */
import type { Behaviour, Node } from "@devts/node";
import { jobsWith } from "../../jobs/jobs.ts";
import { type Jobs, jobs, type JobsOptions } from "../../jobs/mod.ts";
import { DatabaseCluster, TINY } from "../../jobs/tests/_database_cluster.ts";
import type { Step, Workflow, WorkflowOptions } from "../mod.ts";
import { LIMITS, rulesOf } from "../options.ts";
import { workflowWith } from "../workflow.ts";

export type Flow = Workflow<unknown, unknown>;
export type Queue = Jobs<unknown, unknown>;

/** Time in which a request has all its effects, unless a handler is slow, in ms. */
const MOMENT = 500;

export class Shop {
  readonly cluster = new DatabaseCluster({ jobsWith, sizes: TINY }, {});
  /** The effects of handlers, in their order. */
  readonly seen: string[] = [];
  /** While it is `true`, the handlers of `flaky` fail. */
  isDown = true;
  #node: Node | undefined;
  readonly #ready: Promise<void>[] = [];

  static async open(): Promise<Shop> {
    const shop = new Shop();
    shop.#node = (await shop.cluster.startServer()).node;
    return shop;
  }

  /** Adds a workflow whose steps have one attempt. */
  flow(
    name: string,
    code: (step: Step, input: unknown) => unknown,
    options: WorkflowOptions = {},
  ): Flow {
    const all = { attempts: 1, ...options };
    const rules = rulesOf(all, { ...LIMITS, partitions: 2 });
    return this.#use(name, workflowWith(code, all, rules));
  }

  /** Adds a queue whose jobs have one attempt. */
  queue(
    name: string,
    handler: Parameters<Queue["work"]>[0],
    { doneOnReturn = false, ...options }: JobsOptions & {
      doneOnReturn?: boolean;
    } = {},
  ): Queue {
    const queue = this.#use<Queue>(name, jobs({ attempts: 1, ...options }));
    queue.work(handler, { doneOnReturn });
    return queue;
  }

  /** Returns a handler that has its effect after a time in ms. */
  effect(name: string, time = 0): () => Promise<void> {
    return async () => {
      await this.pause(time);
      this.seen.push(name);
    };
  }

  /** Returns a handler that fails while the shop `isDown`, and otherwise has its effect. */
  flaky(name: string, time = 0): () => Promise<void> {
    return async () => {
      await this.pause(time);
      if (this.isDown) throw new Error(`cannot ${name}`);
      this.seen.push(name);
    };
  }

  /** Waits inside a handler. */
  pause(time: number): Promise<void> {
    return new Promise((done) => this.cluster.clock.after(time, done));
  }

  /** Starts the run "order" once all features are ready, and lets a moment pass. */
  async start(flow: Flow, input?: unknown): Promise<void> {
    await this.ask(Promise.all(this.#ready));
    await this.ask(flow.start(input, { id: "order" }));
  }

  /** Resolves to the answer of a request, a moment after that has come. */
  async ask<T>(request: Promise<T>): Promise<T> {
    const answer = await this.cluster.clock.settle(request);
    await this.pass(MOMENT);
    return answer;
  }

  pass(time: number): Promise<void> {
    return this.cluster.clock.pass(time);
  }

  /** Resolves to the state of a run and its `handling`, as in `failed, pending`. */
  async stateOf(flow: Flow, id = "order"): Promise<string> {
    const { state = "missing", handling } =
      await this.cluster.clock.settle(flow.get(id)) ?? {};
    return handling ? `${state}, ${handling}` : state;
  }

  /** Resolves to the failed jobs of a queue. */
  failed(queue: Queue): Promise<{ id: string; handling?: string }[]> {
    return this.cluster.clock.settle(Array.fromAsync(queue.list("failed")));
  }

  #use<T extends { ready: Promise<void> }>(
    name: string,
    behaviour: Behaviour<T>,
  ): T {
    if (!this.#node) throw new TypeError("Use Shop.open()");
    const feature = this.#node.use(name, behaviour);
    this.#ready.push(feature.ready);
    return feature;
  }
}
