/**
 * The common part of the web servers in `bench:apps`: it uses rooms, jobs, rate limits, sessions and documents
 * in the same way, whichever system they are from.
 *
 * @module
 */
import { createServer, type RequestListener, type Server } from "node:http";
import type { AddressInfo } from "node:net";
// @ts-ignore -- installed when it is first needed
import express from "express";
// @ts-ignore -- installed when it is first needed
import session from "express-session";
import type { StoreClass } from "@devts/devts/adapters/express-session";
import { now, pause } from "../../serve.ts";
import type { Values } from "../../values.ts";
import { chatServer, type Rooms } from "./apps_chat.ts";
import { cpuTime, serve } from "./role.ts";

/** A queue whose jobs are done by all servers. */
export interface Queue {
  add(n: number): Promise<unknown>;
  /** Returns the number of jobs that have not ended. */
  left(): Promise<number>;
}

/** Counts the requests of a user, as the stores of `express-rate-limit` do. */
export type Increment = (
  key: string,
) => Promise<{ readonly totalHits: number }>;

/** The parts of a system that the servers use. */
export interface Backend {
  /** Connects with the other servers, or with the server of the system. */
  open(args: Values): Promise<unknown>;
  /** Returns the rooms of a chat. */
  rooms(): Promise<Rooms>;
  /** Opens a queue, and does up to 10 jobs at a time with this handler. */
  jobs(handler: (n: number) => number): Promise<Queue>;
  limits(rule: {
    readonly limit: number;
    readonly window: number;
  }): Promise<Increment>;
  /** Returns a store for `express-session`. */
  sessions(Store: StoreClass): Promise<unknown>;
  /** Serves documents of Yjs on a free port, and returns it. */
  documents(): Promise<number>;
}

/** The rule of the limits. No user reaches it. */
const RULE = { limit: 1_000_000, window: 60_000 };
const USERS = 1_000;

/** Answers the commands of the benchmark. */
export async function serveApps(backend: Backend): Promise<never> {
  let queue: Queue | null = null;
  let increment: Increment | null = null;
  const openSessions = async (): Promise<number> => {
    const store = await backend.sessions(session.Store);
    return await portOf(createServer(sessionApp(store)));
  };
  const apps: Readonly<Record<string, () => Promise<number>>> = {
    chat: async () => portOf(chatServer(await backend.rooms())),
    async jobs() {
      queue = await backend.jobs((n) => n);
      return 0;
    },
    async limits() {
      increment = await backend.limits(RULE);
      return 0;
    },
    sessions: openSessions,
    visits: openSessions,
    documents: () => backend.documents(),
  };
  return await serve({
    open: async (args) => {
      await backend.open(args);
      return { port: await apps[args.text("app")]?.() ?? 0 };
    },
    cpu: () => ({ cpu: cpuTime() }),
    /** Adds jobs, and waits until the servers have done them. */
    jobs: async (args) => {
      const begin = now();
      await inFlight(args, (n) => queue?.add(n));
      const added = now() - begin;
      while (await queue?.left() !== 0) await pause(5);
      return { time: now() - begin, added };
    },
    /** Counts requests of many users. */
    limits: async (args) => {
      const begin = now();
      await inFlight(args, (n) => increment?.(`user ${n % USERS}`));
      return { time: now() - begin };
    },
  });
}

/** Makes `count` calls, with up to `inFlight` at the same time. */
export async function inFlight(
  args: Values,
  call: (n: number) => unknown,
): Promise<void> {
  const count = args.number("count");
  let n = 0;
  const callers = Array.from({ length: args.number("inFlight") }, async () => {
    while (n < count) await call(n++);
  });
  await Promise.all(callers);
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
