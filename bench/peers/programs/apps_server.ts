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
import { pause } from "../../serve.ts";
import type { Values } from "../../values.ts";
import { chatServer, type Rooms } from "./apps_chat.ts";
import { serve } from "./role.ts";

/** A queue whose jobs are processed by all servers. */
export interface Queue {
  add(n: number): Promise<unknown>;
  /** Starts a worker. Resolves to a function that stops it. */
  work(handler: (n: number) => void, concurrency: number): Promise<Stop>;
  /** Returns true once the completion of every job is committed. */
  isEmpty(): Promise<boolean>;
}

type Stop = () => Promise<unknown>;

/** Adds one to the number of a key. */
export type Increment = (key: string) => Promise<unknown>;

/** The features of a system. Each is opened at most once. */
export interface Backend {
  /** Connects to the other servers, or to the database. */
  open(args: Values): Promise<unknown>;
  /** Opens durable counters. */
  counters(): Promise<Increment>;
  jobs(): Promise<Queue>;
  /** Returns a store for `express-session`. */
  sessions(Store: StoreClass): Promise<unknown>;
  /** Returns the rooms of a chat. */
  rooms?(): Promise<Rooms>;
  limits?(rule: typeof RULE): Promise<Increment>;
  /** Serves documents of Yjs on a free port, and returns it. */
  documents?(): Promise<number>;
}

/** The rule of the limits. No user reaches it. */
const RULE = { limit: 1_000_000, window: 60_000 };
const KEYS = 1_000;

/** Answers the commands of the benchmark. */
export async function serveApps(backend: Backend): Promise<never> {
  const counters = once(() => backend.counters());
  const limits = once(() => backend.limits?.(RULE) ?? lacks("rate limits"));
  const queue = once(() => backend.jobs());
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
  let stop: Stop = () => Promise.resolve();
  /** Returns a call of a feature. A timed job carries the time of its `add`. */
  const callOf = async (args: Values, isTimed = false) => {
    const feature = args.text("feature");
    if (feature === "jobs") {
      const { add } = await queue();
      return () => add(isTimed ? clock() : 0);
    }
    const increment = await (feature === "limits" ? limits : counters)();
    return async () => {
      const begin = isTimed ? clock() : 0;
      await increment(`key ${Math.floor(KEYS * Math.random())}`);
      if (isTimed) latencies.push(clock() - begin);
    };
  };
  const handler = (addedAt: number): void => {
    processed++;
    if (addedAt > 0) latencies.push(clock() - addedAt);
  };
  return await serve({
    open: (args) => backend.open(args).then(() => ({})),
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
    /** Makes `count` timed calls, with a pause after each. */
    async time(args) {
      const call = await callOf(args, true);
      for (let left = args.number("count"); left > 0; left--) {
        await call();
        if (args.number("pause") > 0) await pause(args.number("pause"));
      }
      return {};
    },
    latencies: () => ({ all: latencies.splice(0).join(" ") }),
    async work(args) {
      stop = await (await queue()).work(handler, args.number("concurrency"));
      return {};
    },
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
