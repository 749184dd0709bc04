/** The features of the application in `bench:apps`, and the calls of its users. */
import type { Node } from "@devts/devts";
import type { Jobs } from "@devts/devts/jobs";
import { now, pause } from "../../harness/serve.ts";
import type { Named } from "../../harness/values.ts";
import { CONCURRENCY, type Handler, QUEUES } from "./apps_server.ts";
import { load } from "./built.ts";
import { fail } from "./role.ts";

/** Number of users of each server, and their pause between two calls, in ms. */
const USERS = 2;
const PACE = 20;
/** Number of objects of each class. */
const KEYS = 24;
/** Time in which a job or a run must finish, in ms. */
const PATIENCE = 60_000;

interface Feature {
  readonly ready: Promise<void>;
  /** Stores a job, message, run or entry with this id. */
  call(id: string): Promise<unknown>;
  /** Resolves to true once all these calls are done, or to false if one is lost. */
  has(ids: readonly string[]): Promise<boolean>;
}

function each(has: (id: string) => Promise<boolean>): Feature["has"] {
  return async (ids) => (await Promise.all(ids.map(has))).every(Boolean);
}

/** 20 queues, 10 topics, 10 workflows and 5 classes, one of each, or only the queues. */
export class Application {
  readonly queues: Jobs<number, void>[] = [];
  readonly #features: Feature[] = [];
  /** The acknowledged calls. Each id starts with the index of its feature. */
  readonly #ids: string[] = [];
  #users: Promise<void>[] = [];
  #isLoaded = false;
  #calls = 0;
  #longest = 0;

  /** Adds the features to a node that has not started. `size` is "many", "few" or "queues". */
  static async add(
    node: Node,
    size: string,
    handler: Handler,
  ): Promise<Application> {
    const { exitOnSignal } = await load<typeof import("@devts/devts")>("mod");
    const { define, DefinedObject, mount } = await load<
      typeof import("@devts/devts/define")
    >("define");
    exitOnSignal(node);
    const application = new Application();
    const add = (count: number, make: (i: number) => Feature): void => {
      for (let i = 0; i < (size === "few" ? 1 : count); i++) {
        application.#features.push(make(i));
      }
    };
    const patiently = () => ({ signal: AbortSignal.timeout(PATIENCE) });
    add(QUEUES, (i) => {
      const { queue } = mount(node, {
        queue: define.jobs(`queue${i}`, handler, { perNode: CONCURRENCY }),
      });
      application.queues.push(queue);
      return {
        ready: queue.ready,
        call: (id) => queue.add(0, { id }),
        has: each((id) => queue.result(id, patiently()).then(() => true)),
      };
    });
    if (size === "queues") return application;
    add(10, (i) => {
      const topic = define.topic<string>(`topic${i}`);
      const billing = define.consumer("billing", () => topic, () => {});
      const { log } = mount(node, { log: topic, billing });
      return {
        ready: log.ready,
        call: (id) => log.publish(id, { key: id }),
        async has(ids) {
          const all = await Array.fromAsync(log.read({ follow: false }));
          const stored = new Set(all.map(({ data }) => data));
          return stored.size === all.length &&
            ids.every((id) => stored.has(id));
        },
      };
    });
    add(10, (i) => {
      const { flow } = mount(node, {
        flow: define.workflow(
          `workflow${i}`,
          (step, id: string) => step.do("only", () => id),
        ),
      });
      return {
        ready: flow.ready,
        call: (id) => flow.start(id, { id }),
        has: each(async (id) => await flow.result(id, patiently()) === id),
      };
    });
    add(5, (i) => {
      class Cart extends DefinedObject {
        put(id: string): void {
          this.store.set(id, true);
        }
        has(id: string): boolean {
          return this.store.get<boolean>(id) === true;
        }
      }
      const { carts } = mount(node, {
        carts: define.objects(`class${i}`, Cart),
      });
      const cartOf = (id: string) =>
        carts.get(`${parseInt(id.slice(-4), 16) % KEYS}`);
      return {
        ready: carts.ready,
        call: (id) => cartOf(id).put(id),
        has: each((id) => cartOf(id).has(id)),
      };
    });
    return application;
  }

  /** Resolves once all features are ready. */
  async ready(): Promise<void> {
    await Promise.all(this.#features.map(({ ready }) => ready));
  }

  /** Calls each feature once, and waits until that is done. */
  async touch(): Promise<void> {
    await Promise.all(this.#features.map(() => this.#call()));
    await this.check(this.#ids.splice(0).join(" "));
  }

  /** Starts the users, who call one feature after the other. A call that fails ends the process. */
  load(): void {
    this.#isLoaded = true;
    this.#longest = 0;
    this.#users = Array.from({ length: USERS }, async () => {
      while (this.#isLoaded) await this.#call().then(() => pause(PACE), fail);
    });
  }

  /** Stops the users. Resolves to their longest call in ms, and to the ids of all. */
  async unload(): Promise<Named> {
    this.#isLoaded = false;
    await Promise.all(this.#users);
    return { longest: this.#longest, ids: this.#ids.splice(0).join(" ") };
  }

  /** Rejects if one of these calls is lost. */
  async check(ids: string): Promise<void> {
    const all = Map.groupBy(
      ids.split(" ").filter(Boolean),
      (id) => parseInt(id),
    );
    await Promise.all([...all].map(async ([at, ids]) => {
      if (!await this.#features[at]?.has(ids)) {
        throw new Error(`Feature ${at} has lost one of ${ids.join(", ")}`);
      }
    }));
  }

  async #call(): Promise<void> {
    // With this step, calls in a row go to different kinds of features.
    const at = 7 * this.#calls++ % this.#features.length;
    const id = `${at}-${crypto.randomUUID()}`;
    const start = now();
    await this.#features[at]?.call(id);
    this.#longest = Math.max(this.#longest, now() - start);
    this.#ids.push(id);
  }
}
