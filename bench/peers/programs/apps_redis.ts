/**
 * A server of `bench:apps` with the packages that others use with Redis.
 *
 * @module
 */
import process from "node:process";
// @ts-ignore -- installed when it is first needed
import { Redis as RedisExtension } from "@hocuspocus/extension-redis";
// @ts-ignore -- installed when it is first needed
import { Server } from "@hocuspocus/server";
// @ts-ignore -- installed when it is first needed
import { Queue, Worker } from "bullmq";
// @ts-ignore -- installed when it is first needed
import { RedisStore } from "connect-redis";
// @ts-ignore -- installed when it is first needed
import { Redis } from "ioredis";
// @ts-ignore -- installed when it is first needed
import { RedisStore as RateLimitStore } from "rate-limit-redis";
// @ts-ignore -- installed when it is first needed
import { createClient } from "redis";
import { HISTORY } from "./apps_chat.ts";
import { type Backend, serveApps } from "./apps_server.ts";

const host = "127.0.0.1";
let port = 0;
/** How writes wait for a replica: not at all, with one `WAIT` for a batch of them, or with one each. */
let wait = "";
/** Waits for one replica, which with the primary is a majority of three. */
const WAIT = ["WAIT", "1", "0"];

/** The parts of a client of `redis` that this program uses. */
interface Client {
  connect(): Promise<unknown>;
  sendCommand(args: readonly string[]): Promise<unknown>;
  set(...args: readonly unknown[]): Promise<unknown>;
  lRange(key: string, start: number, stop: number): Promise<string[]>;
  subscribe(channel: string, listener: (line: string) => void): Promise<void>;
}

async function client(): Promise<Client> {
  const one: Client = createClient({ socket: { host, port } });
  await one.connect();
  return one;
}

/**
 * Returns a function that resolves once a replica has all earlier writes of a connection. `WAIT` blocks
 * its connection, so the writes of one turn of the event loop share one.
 */
function replication(send: () => Promise<unknown>): () => Promise<unknown> {
  let batch: Promise<unknown> | null = null;
  return () =>
    wait === ""
      ? Promise.resolve()
      : batch ??= new Promise((resolve) =>
        process.nextTick(() => {
          batch = null;
          resolve(send());
        })
      );
}

const backend: Backend = {
  open(args) {
    port = args.number("port");
    wait = args.text("wait");
    return Promise.resolve();
  },
  async counters() {
    const redis = await client();
    const replicated = replication(() => redis.sendCommand(WAIT));
    const idle: Client[] = [];
    return {
      async increment(key) {
        const own = wait === "each" ? idle.pop() ?? await client() : null;
        const [count] = await Promise.all([
          (own ?? redis).sendCommand(["INCR", key]),
          own?.sendCommand(WAIT) ?? replicated(),
        ]);
        if (own) idle.push(own);
        return Number(count);
      },
      read: (key) => redis.sendCommand(["GET", key]).then(Number),
    };
  },
  async rooms() {
    const redis = await client();
    const subscriber = await client();
    const replicated = replication(() => redis.sendCommand(WAIT));
    return {
      // As with devts, nobody sees a line before it is committed.
      async say(room, line) {
        const pushed = redis.sendCommand(["RPUSH", room, line]);
        if (wait !== "") await Promise.all([pushed, replicated()]);
        await redis.sendCommand(["PUBLISH", room, line]);
      },
      async watch(room, visitor) {
        await subscriber.subscribe(room, (line) => visitor.event(line));
        visitor.start(await redis.lRange(room, -HISTORY, -1));
      },
    };
  },
  async jobs() {
    const connection = { host, port, maxRetriesPerRequest: null };
    const redis = new Redis(connection);
    const replicated = replication(() => redis.wait(1, 0));
    const queue = new Queue("jobs", { connection: redis });
    await queue.waitUntilReady();
    return {
      // Only adds wait for a replica: workers have no such option.
      add: (n) => queue.add("job", n).then(replicated),
      async work(handler, concurrency) {
        const worker = new Worker(
          "jobs",
          ({ data }: { readonly data: number }) =>
            Promise.resolve(handler(data)),
          { connection, concurrency },
        );
        await worker.waitUntilReady();
        return () => worker.close();
      },
      async isEmpty() {
        const { wait, active } = await queue.getJobCounts("wait", "active");
        return wait + active === 0;
      },
    };
  },
  async limits({ window }) {
    const redis = await client();
    const store = new RateLimitStore({
      sendCommand: (...args: readonly string[]) => redis.sendCommand(args),
    });
    await store.init({ windowMs: window });
    return (key) => store.increment(key);
  },
  async sessions() {
    const redis = await client();
    const replicated = replication(() => redis.sendCommand(WAIT));
    const set = redis.set.bind(redis);
    redis.set = (...args) => Promise.all([set(...args), replicated()]);
    return new RedisStore({ client: redis });
  },
  async documents() {
    const server = new Server({
      port: 0,
      address: host,
      quiet: true,
      extensions: [new RedisExtension({ host, port })],
    });
    await server.listen();
    return server.address.port;
  },
};

await serveApps(backend);
