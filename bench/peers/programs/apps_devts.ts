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
import { quiet } from "../../harness/serve.ts";
import { Application } from "./apps_features.ts";
import { HISTORY } from "./apps_chat.ts";
import type { Order } from "./apps_orders.ts";
import {
  type Backend,
  CONCURRENCY,
  type Handler,
  portOf,
  serveApps,
} from "./apps_server.ts";
import { load } from "./built.ts";
import { fail } from "./role.ts";

type Main = typeof import("@devts/devts");
type Define = typeof import("@devts/devts/define");
type Storage = typeof import("@devts/devts/storage");
type Sqlite = typeof import("@devts/devts/storage/sqlite");
type Postgres = typeof import("@devts/devts/storage/postgres");

const { createNode } = await load<Main>("mod");
const { define, DefinedObject, mount } = await load<Define>("define");
const { memoryStorage } = await load<Storage>("storage");
const { sqlite } = await load<Sqlite>("storage/sqlite");
const { postgres } = await load<Postgres>("storage/postgres");

let node: Node;
let application: Application;
let handler: Handler;

async function ready<T extends { readonly ready: Promise<void> }>(
  behaviour: T,
): Promise<T> {
  await behaviour.ready;
  return behaviour;
}

const backend: Backend = {
  async open(args, runJob) {
    handler = runJob;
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
        args.text("features"),
        handler,
      );
    }
    await node.start({ listen: args.text("listen"), join: words("join") });
    await application?.ready();
  },
  async counters() {
    class Counter extends DefinedObject {
      increment(): number {
        const count = (this.store.get<number>("count") ?? 0) + 1;
        this.store.set("count", count);
        return count;
      }
      read(): number {
        return this.store.get<number>("count") ?? 0;
      }
    }
    const { counters } = mount(node, {
      counters: define.objects("counters", Counter),
    });
    await counters.ready;
    return {
      increment: (key) => counters.get(key).increment(),
      read: (key) => counters.get(key).read(),
    };
  },
  async orders() {
    class StoredOrder extends DefinedObject {
      save(order: Order): void {
        this.store.set("order", order);
      }
    }
    const { orders } = mount(node, {
      orders: define.objects("orders", StoredOrder, {
        labels: (store) => store.get<Order>("order"),
      }),
    });
    await orders.ready;
    return {
      save: (key, order) => orders.get(key).save(order),
      find: async (order) => (await orders.find(order)).items,
    };
  },
  async rooms() {
    class Room extends DefinedObject<unknown, string> {
      say(line: string): void {
        this.store.append("line/", line);
        this.emit(line);
      }
      override onWatch(): string[] {
        return this.store.list<string>("line/", { last: HISTORY });
      }
    }
    const { rooms } = mount(node, { rooms: define.objects("rooms", Room) });
    await rooms.ready;
    return {
      say: (room, line) => rooms.get(room).say(line),
      watch: (room, visitor) => rooms.watch(room, visitor),
    };
  },
  async jobs(name) {
    const options = {
      perNode: CONCURRENCY,
      ...name === "backlog-keep0" && { keep: 0 },
    };
    const queues = name === "application" ? application.queues : [
      await ready(
        mount(node, { queue: define.jobs(name, handler, options) }).queue,
      ),
    ];
    let calls = 0;
    let isPaused = false;
    const next = (at = calls++): Jobs<number, void> =>
      queues[at % queues.length] ?? fail("There is no queue");
    return {
      add: (n, at) => next(at).add(n),
      addMany: (all) => next().addMany(all.map((data) => ({ data }))),
      pause() {
        isPaused = true;
        return Promise.all(queues.map((one) => one.pause()));
      },
      // The workers of a definition run from `mount` until the node closes.
      async work() {
        if (isPaused) await Promise.all(queues.map((one) => one.resume()));
        isPaused = false;
        return () => Promise.resolve();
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
  messages: () => ({ count: node.counters.received }),
  touch: () => application.touch().then(() => ({})),
  load: () => (application.load(), {}),
  unload: () => application.unload(),
  check: (args) => application.check(args.text("ids")).then(() => ({})),
});
