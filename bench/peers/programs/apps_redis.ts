/**
 * A web server of `bench:apps` with the packages that others use with Redis.
 *
 * @module
 */
// @ts-ignore -- installed when it is first needed
import { Redis as RedisExtension } from "@hocuspocus/extension-redis";
// @ts-ignore -- installed when it is first needed
import { Server } from "@hocuspocus/server";
// @ts-ignore -- installed when it is first needed
import { Queue, Worker } from "bullmq";
// @ts-ignore -- installed when it is first needed
import { RedisStore } from "connect-redis";
// @ts-ignore -- installed when it is first needed
import { RedisStore as RateLimitStore } from "rate-limit-redis";
// @ts-ignore -- installed when it is first needed
import { createClient } from "redis";
import { HISTORY } from "./apps_chat.ts";
import { type Backend, serveApps } from "./apps_server.ts";

const host = "127.0.0.1";
let port = 0;

/** The parts of a client of `redis` that this program uses. */
interface Client {
  connect(): Promise<unknown>;
  sendCommand(args: readonly string[]): Promise<unknown>;
  lRange(key: string, start: number, stop: number): Promise<string[]>;
  subscribe(channel: string, listener: (line: string) => void): Promise<void>;
}

async function client(): Promise<Client> {
  const one: Client = createClient({ socket: { host, port } });
  await one.connect();
  return one;
}

const backend: Backend = {
  open(args) {
    port = args.number("redis");
    return Promise.resolve();
  },
  async rooms() {
    const redis = await client();
    const subscriber = await client();
    return {
      // Both commands leave in one write.
      say: (room, line) =>
        Promise.all([
          redis.sendCommand(["RPUSH", room, line]),
          redis.sendCommand(["PUBLISH", room, line]),
        ]),
      async watch(room, visitor) {
        await subscriber.subscribe(room, (line) => visitor.event(line));
        visitor.start(await redis.lRange(room, -HISTORY, -1));
      },
    };
  },
  async jobs(handler) {
    const connection = { host, port, maxRetriesPerRequest: null };
    const queue = new Queue("jobs", { connection });
    await queue.waitUntilReady();
    const worker = new Worker(
      "jobs",
      ({ data }: { readonly data: number }) => Promise.resolve(handler(data)),
      { connection, concurrency: 10 },
    );
    await worker.waitUntilReady();
    return {
      add: (n) => queue.add("job", n),
      async left() {
        const { wait, active } = await queue.getJobCounts("wait", "active");
        return wait + active;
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
    return new RedisStore({ client: await client() });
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
