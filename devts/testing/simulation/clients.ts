/** The clients of a run. Routes run on servers, so a crash can fall between two of their calls. */
import { checkOptionNames, quoted } from "@devts/node/internal";
import type { Cluster } from "./cluster.ts";
import { type EventLoop, on } from "./event_loop.ts";
import { brief, type Remark, shortened, WORK } from "./journal.ts";
import type { Server } from "./server.ts";
import type { Simulation } from "./types.ts";

/** The first and the longest pause between two attempts, in ms. */
const [BACKOFF, MAX_BACKOFF] = [500, 10_000];

type Route<T> = (app: unknown) => T | PromiseLike<T>;

export class Clients implements Simulation<unknown, unknown> {
  /** The titles of the requests that have no answer yet. */
  readonly open: Set<{ readonly title: string }> = new Set();
  /** The time that `skip` has passed, in ms. */
  skipped = 0;
  readonly #cluster: Cluster;
  readonly #loop: EventLoop;
  readonly #recover: (end: number) => Promise<void>;

  constructor(
    cluster: Cluster,
    loop: EventLoop,
    recover: (end: number) => Promise<void>,
  ) {
    this.#recover = recover;
    this.#cluster = cluster;
    this.#loop = loop;
  }

  get env(): unknown {
    return this.#cluster.env;
  }

  readonly sleep = (time: number): Promise<void> => {
    this.#loop.witness("run()");
    if (time >= 0 && time < Infinity) return on(this.#cluster.outside, time);
    throw new RangeError(`Cannot wait for ${quoted(time)} ms: pass 0 or more`);
  };

  readonly skip = async (time: number): Promise<void> => {
    const { clock, machines } = this.#cluster.network;
    const [skipped, end] = [this.sleep(time), clock.now() + time];
    this.skipped += time;
    // Otherwise a fault of seconds would hold up work for days.
    await this.#recover(end);
    // The clients also stand still, or they would give up.
    for (const machine of machines) {
      machine.stall(Math.max(0, end - clock.now()));
    }
    await skipped;
  };

  readonly request = <T>(
    given: string,
    route: Route<T>,
    options: Parameters<Simulation<unknown, unknown>["request"]>[2] = {},
  ): Promise<T> => {
    this.#loop.witness("run()");
    const what = `Cannot send the request ${quoted(given)}`;
    checkOptionNames(what, options, { attempts: 1, server: 1, timeout: 1 });
    const { attempts = 30, server, timeout = 15_000 } = options;
    const { ids } = this.#cluster;
    if (typeof given !== "string" || !given || typeof route !== "function") {
      throw new TypeError(`${what}: pass a title and a function`);
    }
    if (!(attempts >= 1 && timeout > 0) || server && !ids.includes(server)) {
      throw new RangeError(
        `${what}: pass attempts and a timeout above 0, and one of the servers ${ids}`,
      );
    }
    const request = { title: shortened(given) };
    const { title } = request;
    this.open.add(request);
    return WORK.run({ request: title, title: `"${title}"` }, async () => {
      for (let attempt = 1;; attempt++) {
        try {
          const to = await this.#pick(title, server);
          const advice = attempt > 1 && attempt >= attempts
            ? `. "${title}" may never settle, or wait for real I/O`
            : "";
          return await this.#send(title, route, to, timeout, advice);
        } catch (error) {
          const text = `gets ${brief(error)}`;
          this.#cluster.journal.note("a client", { kind: "error", text });
          if (attempt >= attempts) throw error;
          await this.sleep(Math.min(BACKOFF * attempt, MAX_BACKOFF));
        }
      }
    }).finally(() => this.open.delete(request));
  };

  async #pick(title: string, id: string | undefined): Promise<Server> {
    for (;; await this.sleep(BACKOFF)) {
      const all = this.#cluster.ready.filter((one) =>
        one.id === (id || one.id)
      );
      const server = all[Math.floor(all.length * this.#cluster.random(title))];
      if (server) return server;
    }
  }

  #send<T>(
    title: string,
    route: Route<T>,
    server: Server,
    timeout: number,
    advice: string,
  ): Promise<T> {
    const { clock } = this.#cluster.outside;
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const lost = (): void =>
      reject(
        new Error(
          `no answer from ${server.id}${
            server.isAlive ? ` in ${timeout} ms${advice}` : ""
          }`,
        ),
      );
    const exited = (): void => void clock.after(1, lost);
    const subject = `request "${title.split(" ")[0]}"`;
    const reach = (verb: string, remark?: Remark): unknown =>
      server.reach({ subject, verb, isOwn: true }, remark);
    const cancel = clock.after(timeout, lost);
    server.requests.add(exited);
    on(server, 5 * this.#cluster.random(title)).then(async () => {
      reach("arrives", { kind: "work", text: `takes the request "${title}"` });
      const result = new Promise<T>((give) => give(route(server.app)));
      const [end] = await Promise.allSettled([result]);
      reach("is done");
      await on(server, 0);
      server.requests.delete(exited);
      cancel();
      clock.after(1, () => resolve(result));
      if (end.status === "rejected") return;
      const value = end.value === undefined ? "" : `: ${brief(end.value)}`;
      const text = `answers "${title}"${value}`;
      reach("is answered", { kind: "answer", text });
    });
    return promise;
  }
}
