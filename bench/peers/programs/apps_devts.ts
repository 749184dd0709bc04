/**
 * A web server of `bench:apps` with the built package of devts: `apps_devts.ts ID`.
 *
 * @module
 */
import { createServer } from "node:http";
import process from "node:process";
// @ts-ignore -- installed when it is first needed
import { WebSocketServer } from "ws";
import type { ClientSocket } from "@devts/devts/documents";
import type { ObjectsOptions } from "@devts/devts/objects";
import { quiet } from "../../serve.ts";
import { HISTORY } from "./apps_chat.ts";
import { type Backend, portOf, serveApps } from "./apps_server.ts";

/** Loads the package that `npm run prepare` builds, from beside the packages of the other systems. */
function load<T>(entry: string): Promise<T> {
  return import(`../node_modules/@devts/devts/dist/${entry}.js`);
}

type Main = typeof import("@devts/devts");
type Storage = typeof import("@devts/devts/storage");
type Sqlite = typeof import("@devts/devts/storage/sqlite");

const { createNode } = await load<Main>("mod");
const { memoryStorage } = await load<Storage>("storage");
const { sqlite } = await load<Sqlite>("storage/sqlite");

const [, , id = ""] = process.argv;
const node = createNode({ cluster: "bench", id, logger: quiet });
let options: ObjectsOptions = {};

async function ready<T extends { readonly ready: Promise<void> }>(
  behaviour: T,
): Promise<T> {
  await behaviour.ready;
  return behaviour;
}

const backend: Backend = {
  async open(args) {
    const addresses = args.text("addresses").split(" ");
    await node.listen(args.text("address"));
    await node.join(...addresses);
    const file = args.text("file");
    options = {
      voters: args.text("voters").split(" "),
      storage: file === "" ? memoryStorage() : sqlite(file),
    };
  },
  async rooms() {
    const { KeyedObject, objects } = await load<
      typeof import("@devts/devts/objects")
    >("objects");
    class Room extends KeyedObject<string> {
      say(line: string): void {
        this.store.append("line/", line);
        this.emit(line);
      }
      override onWatch(): string[] {
        return this.store.list<string>("line/", { last: HISTORY });
      }
    }
    const rooms = await ready(node.use("rooms", objects(Room, options)));
    return {
      say: (room, line) => rooms.get(room).say(line),
      watch: (room, visitor) => rooms.watch(room, visitor),
    };
  },
  async jobs(handler) {
    const { jobs } = await load<typeof import("@devts/devts/jobs")>("jobs");
    const queue = await ready(node.use("jobs", jobs<number, number>(options)));
    queue.work(handler);
    return {
      add: (n) => queue.add(n),
      async left() {
        const { waiting, running } = await queue.counts();
        return waiting + running;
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
    const all = node.use("limits", rateLimit({ ...rule, ...options }));
    return rateLimitStore(await ready(all)).increment;
  },
  async sessions(Store) {
    const { sessions } = await load<
      typeof import("@devts/devts/sessions")
    >("sessions");
    const { expressSessionStore } = await load<
      typeof import("@devts/devts/adapters/express-session")
    >("adapters/express-session");
    const all = node.use("sessions", sessions(options));
    return expressSessionStore(await ready(all), Store);
  },
  async documents() {
    const { documents } = await load<
      typeof import("@devts/devts/documents")
    >("documents");
    const all = await ready(node.use("texts", documents(options)));
    const server = createServer();
    new WebSocketServer({ server }).on(
      "connection",
      (socket: ClientSocket, { url = "" }: { readonly url?: string }) =>
        all.connect(url.slice(1), socket),
    );
    return await portOf(server);
  },
};

await serveApps(backend);
