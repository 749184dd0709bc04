/**
 * The common part of the servers in `bench:apps`: it uses each feature in the same way, whichever system
 * provides it.
 *
 * @module
 */
import { createServer, type RequestListener, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import process from "node:process";
// @ts-ignore -- installed when it is first needed
import express from "express";
// @ts-ignore -- installed when it is first needed
import session from "express-session";
import type { StoreClass } from "@devts/devts/adapters/express-session";
import { type Command, now, pause } from "../../harness/serve.ts";
import type { Values } from "../../harness/values.ts";
import { chatServer, type Rooms } from "./apps_chat.ts";
import { fillOrders, type Orders, searchOrders } from "./apps_orders.ts";
import { fail, serve } from "./role.ts";

/** A queue whose jobs are processed by all servers. */
export interface Queue {
  /** Adds a job. `at` chooses one of several queues or tasks, by default the next one. */
  add(n: number, at?: number): Promise<unknown>;
  addMany?(all: readonly number[]): Promise<unknown>;
  /** Holds back all jobs until the next `work`, if the workers of this system always run. */
  pause?(): Promise<unknown>;
  /** Starts a worker. Resolves to a function that stops it. */
  work(handler: Handler, concurrency: number): Promise<Stop>;
  /** Returns true once the completion of every job is committed. */
  isEmpty(): Promise<boolean>;
}

/** Runs a job. */
export type Handler = (n: number) => void | Promise<void>;
type Stop = () => Promise<unknown>;

/** Adds one to the number of a key. */
export type Increment = (key: string) => Promise<unknown>;

/** Durable counters. Both methods resolve to the count. */
export interface Counters {
  increment(key: string): Promise<number>;
  read(key: string): Promise<number>;
}

/** The features of a system. Each is opened at most once. */
export interface Backend {
  /** Connects to the other servers, or to the database. `handler` is the one that `work` gets. */
  open(args: Values, handler: Handler): Promise<unknown>;
  counters(): Promise<Counters>;
  /** Opens a queue. Only devts keeps queues with different names apart. */
  jobs(name: string): Promise<Queue>;
  /** Returns a store for `express-session`. */
  sessions(Store: StoreClass): Promise<unknown>;
  /** Returns the rooms of a chat. */
  rooms?(): Promise<Rooms>;
  orders?(): Promise<Orders>;
  limits?(rule: typeof RULE): Promise<Increment>;
  /** Serves documents of Yjs on a free port, and returns it. */
  documents?(): Promise<number>;
}

/** Number of queues, or tasks, behind the queue named `application`. */
export const QUEUES = 20;
/** Number of jobs of a queue that each server processes at a time. */
export const CONCURRENCY = 24;
/** The rule of the limits. No user reaches it. */
const RULE = { limit: 1_000_000, window: 60_000 };
const KEYS = 1_000;
/** Number of jobs of a backlog that are added together. */
const BATCH = 1_000;

/** Answers the commands of the benchmark. */
export async function serveApps(
  backend: Backend,
  more: Readonly<Record<string, Command>> = {},
): Promise<never> {
  const counters = once(() => backend.counters());
  const limits = once(() => backend.limits?.(RULE) ?? lacks("rate limits"));
  const orders = once(() => backend.orders?.() ?? lacks("orders"));
  const queues = new Map<string, Promise<Queue>>();
  /** The queue that the command `queue` has chosen. */
  let queueName = "jobs";
  /** Time that each of its jobs takes, in ms. */
  let duration = 0;
  const queue = (): Promise<Queue> => {
    const opened = queues.get(queueName) ?? backend.jobs(queueName);
    queues.set(queueName, opened);
    return opened;
  };
  const sites: Readonly<Record<string, () => Promise<number>>> = {
    chat: async () =>
      portOf(chatServer(await backend.rooms?.() ?? lacks("chat"))),
    sessions: once(async () =>
      portOf(createServer(sessionApp(await backend.sessions(session.Store))))
    ),
    documents: () => backend.documents?.() ?? lacks("documents"),
  };
  /** Times since the last command `latencies`, in ms. */
  const latencies: number[] = [];
  let processed = 0;
  /** Time at which the worker started its first job. */
  let firstJobAt = 0;
  /** Number of acknowledged writes to the `KEYS` counters. */
  let written = 0;
  let newKeys = 0;
  const anyKey = (): string => `key ${Math.floor(KEYS * Math.random())}`;
  const calls: Readonly<Record<string, () => Promise<() => Promise<unknown>>>> =
    {
      limits: () => limits().then((increment) => () => increment(anyKey())),
      searches: () => orders().then((all) => () => searchOrders(all)),
      counters: () =>
        counters().then(({ increment }) => async () => {
          await increment(anyKey());
          written++;
        }),
      "one key": () =>
        counters().then(({ increment }) => async () => {
          await increment("key 0");
          written++;
        }),
      reads: () =>
        counters().then(({ read }) => async () => {
          if (!(await read(anyKey()) > 0)) {
            throw new Error(
              "A read missed a write",
            );
          }
        }),
      "new keys": () =>
        counters().then(({ increment }) => async () => {
          const count = await increment(`new ${process.pid} ${newKeys++}`);
          if (count !== 1) throw new Error(`A first write returned ${count}`);
        }),
    };
  /** Calls a function for each of the `KEYS` counters, and resolves to the sum of its results. */
  const sumOf = async (
    call: (key: string) => Promise<number>,
  ): Promise<number> => {
    let [next, sum] = [0, 0];
    await Promise.all(Array.from({ length: 50 }, async () => {
      while (next < KEYS) {
        const count = await call(`key ${next++}`);
        sum += count;
      }
    }));
    return sum;
  };
  let stop: Stop = () => Promise.resolve();
  /** Returns a call of a feature. A timed job carries the time of its `add`. */
  const callOf = async (args: Values, isTimed = false) => {
    const feature = args.text("feature");
    if (feature === "jobs") {
      const { add } = await queue();
      return () => add(isTimed ? clock() : 0);
    }
    const call = await calls[feature]?.() ?? lacks(feature);
    return async () => {
      const begin = isTimed ? clock() : 0;
      await call();
      if (isTimed) latencies.push(clock() - begin);
    };
  };
  const finish = (addedAt: number): void => {
    processed++;
    if (addedAt > 0) latencies.push(clock() - addedAt);
  };
  const handler: Handler = (addedAt) => {
    firstJobAt ||= clock();
    return duration === 0
      ? finish(addedAt)
      : pause(duration).then(() => finish(addedAt));
  };
  return await serve({
    open: (args) => backend.open(args, handler).then(() => ({})),
    listen: async (args) => ({ port: await sites[args.text("site")]?.() ?? 0 }),
    /** Makes `count` calls, `callers` at a time. */
    async call(args) {
      const call = await callOf(args);
      let left = args.number("count");
      const caller = async (): Promise<void> => {
        while (left-- > 0) await call();
      };
      await Promise.all(Array.from({ length: args.number("callers") }, caller));
      return {};
    },
    /** Makes `count` timed calls, one in each `interval` at most. */
    async time(args) {
      const call = await callOf(args, true);
      for (let left = args.number("count"); left > 0; left--) {
        const next = clock() + args.number("interval");
        await call();
        if (next > clock()) await pause(next - clock());
      }
      return {};
    },
    /** Starts to add its share of `count` jobs. Job `i` is due at `start + i * interval`, however long the others take. */
    async pace(args) {
      const { add } = await queue();
      const [start, interval] = [args.number("start"), args.number("interval")];
      const [step, count] = [args.number("step"), args.number("count")];
      const addAll = async (): Promise<void> => {
        for (let i = args.number("first"); i < count; i += step) {
          const wait = start + i * interval - now();
          if (wait > 0) await pause(Math.ceil(wait));
          // Each round starts one queue later, so that each server adds to all queues.
          add(0, i + Math.floor(i / QUEUES)).catch(fail);
        }
      };
      addAll().catch(fail);
      return {};
    },
    latencies: () => ({ all: latencies.splice(0).join(" ") }),
    /** Writes each counter once. */
    async fill() {
      await sumOf((await counters()).increment);
      written += KEYS;
      return {};
    },
    fillOrders: () => orders().then(fillOrders).then(() => ({})),
    written: () => ({ count: written }),
    stored: async () => ({ count: await sumOf((await counters()).read) }),
    increment: async (args) => ({
      count: await (await counters()).increment(args.text("key")),
    }),
    /** Chooses the queue of the next commands. */
    async queue(args) {
      queueName = args.text("name");
      duration = args.number("duration");
      await queue();
      return {};
    },
    async backlog(args) {
      const { addMany = lacks("batches of jobs"), pause } = await queue();
      await pause?.();
      for (let left = args.number("count"); left > 0; left -= BATCH) {
        await addMany(Array<number>(Math.min(left, BATCH)).fill(0));
      }
      return {};
    },
    /** Starts a worker. */
    async work() {
      firstJobAt = 0;
      stop = await (await queue()).work(handler, CONCURRENCY);
      return {};
    },
    /** Returns the time since the worker started its first job in ms, or 0. */
    busy: () => ({ time: firstJobAt && clock() - firstJobAt }),
    stop: () => stop().then(() => ({})),
    /** Returns the number of jobs that this server has processed since the last time. */
    processed() {
      const count = processed;
      processed = 0;
      return { count };
    },
    async empty() {
      while (!await (await queue()).isEmpty()) await pause(5);
      return {};
    },
    ...more,
  });
}

/** Returns the time in ms, on a monotonic clock that all processes of the machine share. */
function clock(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

function once<T>(open: () => Promise<T>): () => Promise<T> {
  let opened: Promise<T> | undefined;
  return () => opened ??= open();
}

function lacks(feature: string): never {
  throw new Error(`This system has no ${feature}`);
}

/** Listens on a free port, and returns it. */
export async function portOf(server: Server): Promise<number> {
  // Clients keep their connections between the turns.
  server.keepAliveTimeout = 600_000;
  await new Promise<void>((resolve) => {
    server.listen(0, "127.0.0.1", resolve);
  });
  return (server.address() as AddressInfo).port;
}

/** The part of an Express application that is used here. */
interface WebApp extends RequestListener {
  use(middleware: unknown): void;
  get(
    path: string,
    handler: (
      request: { readonly session: { count?: number } },
      response: { end(text: string): void },
    ) => void,
  ): void;
}

/** Counts the requests of a session to `/`. Requests to `/look` only read the count. */
function sessionApp(store: unknown): RequestListener {
  // The packages have types in some checkouts only.
  const app: WebApp = Reflect.apply(express, undefined, []);
  const options = {
    store,
    secret: "bench",
    resave: false,
    saveUninitialized: false,
  };
  app.use(Reflect.apply(session, undefined, [options]));
  app.get("/", ({ session }, response) => {
    session.count = (session.count ?? 0) + 1;
    response.end(`${session.count}`);
  });
  app.get("/look", ({ session }, response) => {
    response.end(`${session.count}`);
  });
  return app;
}
