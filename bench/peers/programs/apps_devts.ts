/**
 * A server of `bench:apps` with the built package of devts.
 *
 * @module
 */
import { createServer } from "node:http";
// @ts-ignore -- installed when it is first needed
import { WebSocketServer } from "ws";
import type { Node } from "@devts/devts";
import type { ClientSocket } from "@devts/devts/documents";
import type { Jobs } from "@devts/devts/jobs";
import { quiet } from "../../serve.ts";
import { Application } from "./apps_features.ts";
import { HISTORY } from "./apps_chat.ts";
import type { Order } from "./apps_orders.ts";
import { type Backend, portOf, serveApps } from "./apps_server.ts";
import { load } from "./built.ts";
import { fail } from "./role.ts";

type Main = typeof import("@devts/devts");
type Objects = typeof import("@devts/devts/objects");
type Storage = typeof import("@devts/devts/storage");
type Sqlite = typeof import("@devts/devts/storage/sqlite");
type Postgres = typeof import("@devts/devts/storage/postgres");

const { createNode } = await load<Main>("mod");
const { KeyedObject, objects } = await load<Objects>("objects");
const { memoryStorage } = await load<Storage>("storage");
const { sqlite } = await load<Sqlite>("storage/sqlite");
const { postgres } = await load<Postgres>("storage/postgres");

let node: Node;
let application: Application;

async function ready<T extends { readonly ready: Promise<void> }>(
  behaviour: T,
): Promise<T> {
  await behaviour.ready;
  return behaviour;
}

const backend: Backend = {
  async open(args) {
    const place = args.text("storage");
    const storage = place === "memory"
      ? memoryStorage()
      : place.startsWith("postgres:")
      ? postgres(place)
      : sqlite(place);
    const words = (name: string): string[] =>
      args.text(name).split(" ").filter(Boolean);
    const voters = words("voters");
    node = createNode({
      cluster: "bench",
      logger: quiet,
      storage,
      ...voters.length > 0 && { id: args.text("id"), voters },
    });
    if (args.has("features")) {
      application = await Application.add(
        node,
        args.text("features") === "many",
      );
    }
    await node.start({ listen: args.text("listen"), join: words("join") });
    await application?.start();
  },
  async counters() {
    class Counter extends KeyedObject {
      increment(): number {
        const count = (this.store.get<number>("count") ?? 0) + 1;
        this.store.set("count", count);
        return count;
      }
      read(): number {
        return this.store.get<number>("count") ?? 0;
      }
    }
    const counters = await ready(node.use("counters", objects(Counter)));
    return {
      increment: (key) => counters.get(key).increment(),
      read: (key) => counters.get(key).read(),
    };
  },
  async orders() {
    class StoredOrder extends KeyedObject {
      save(order: Order): void {
        this.store.set("order", order);
      }
    }
    const orders = await ready(
      node.use(
        "orders",
        objects(StoredOrder, { labels: (store) => store.get<Order>("order") }),
      ),
    );
    return {
      save: (key, order) => orders.get(key).save(order),
      find: async (order) => (await orders.find(order)).items,
    };
  },
  async rooms() {
    class Room extends KeyedObject<string> {
      say(line: string): void {
        this.store.append("line/", line);
        this.emit(line);
      }
      override onWatch(): string[] {
        return this.store.list<string>("line/", { last: HISTORY });
      }
    }
    const rooms = await ready(node.use("rooms", objects(Room)));
    return {
      say: (room, line) => rooms.get(room).say(line),
      watch: (room, visitor) => rooms.watch(room, visitor),
    };
  },
  async jobs(name) {
    const { jobs } = await load<typeof import("@devts/devts/jobs")>("jobs");
    const options = name === "backlog-keep0" ? { keep: 0 } : {};
    const queues = name === "application"
      ? application.queues
      : [await ready(node.use(name, jobs<number, void>(options)))];
    let calls = 0;
    const next = (): Jobs<number, void> =>
      queues[calls++ % queues.length] ?? fail("There is no queue");
    return {
      add: (n) => next().add(n),
      addMany: (all) => next().addMany(all.map((data) => ({ data }))),
      work(handler, concurrency) {
        const workers = queues.map((one) => one.work(handler, { concurrency }));
        return Promise.resolve(() =>
          Promise.all(workers.map((one) => one[Symbol.asyncDispose]()))
        );
      },
      async isEmpty() {
        const all = await Promise.all(queues.map((one) => one.counts()));
        return all.every(({ waiting, running }) => waiting + running === 0);
      },
    };
  },
  async limits(rule) {
    const { rateLimit } = await load<
      typeof import("@devts/devts/rate-limit")
    >("rate-limit");
    const { rateLimitStore } = await load<
      typeof import("@devts/devts/adapters/rate-limit")
    >("adapters/rate-limit");
    const all = node.use("limits", rateLimit(rule));
    return rateLimitStore(await ready(all)).increment;
  },
  async sessions(Store) {
    const { sessions } = await load<
      typeof import("@devts/devts/sessions")
    >("sessions");
    const { expressSessionStore } = await load<
      typeof import("@devts/devts/adapters/express-session")
    >("adapters/express-session");
    const all = node.use("sessions", sessions());
    return expressSessionStore(await ready(all), Store);
  },
  async documents() {
    const { documents } = await load<
      typeof import("@devts/devts/documents")
    >("documents");
    const all = await ready(node.use("texts", documents()));
    const server = createServer();
    new WebSocketServer({ server }).on(
      "connection",
      (socket: ClientSocket, { url = "" }: { readonly url?: string }) =>
        all.connect(url.slice(1), socket),
    );
    return await portOf(server);
  },
};

await serveApps(backend, {
  touch: () => application.touch().then(() => ({})),
  load: () => (application.load(), {}),
  unload: () => application.unload(),
  check: (args) => application.check(args.text("ids")).then(() => ({})),
});
