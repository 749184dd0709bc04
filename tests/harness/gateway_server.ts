/** A server with a gateway, for this release and the previous one. As a program, it prints its `client.js`. */
import { createNode } from "@devts/devts";
import { gateway } from "@devts/devts/gateway";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";

/** The configuration of a release has no library of schemas. */
const STRING = {
  "~standard": {
    version: 1,
    vendor: "test",
    validate: (value: unknown) => ({ value: String(value) }),
  },
} as const;

class Room extends KeyedObject<string> {
  say(line: string): number {
    this.store.append("line/", line);
    this.emit(line);
    return this.onWatch().length;
  }
  override onWatch(): string[] {
    return this.store.list("line/");
  }
}

/** Starts a server that lets its `users` in. */
export async function gatewayServer() {
  const storage = memoryStorage();
  const node = createNode({ cluster: "test", storage, logLevel: "none" });
  const rooms = node.use("rooms", objects(Room));
  const users = new Set(["ada"]);
  const api = gateway({
    authorize({ headers }) {
      const name = headers.get("authorization") ?? "";
      return users.has(name) ? name : null;
    },
    objects: {
      rooms: {
        objects: rooms,
        watch: () => true,
        methods: {
          say: {
            args: [STRING],
            run: (room, _user, line: string) => room.say(line),
          },
        },
      },
    },
    limits: { recheck: 500 },
  });
  const web = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => api(request),
  );
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return {
    api,
    users,
    url: `http://127.0.0.1:${web.addr.port}`,
    async [Symbol.asyncDispose](): Promise<void> {
      await node.close();
      await web.shutdown();
    },
  };
}

export type GatewayServer = Awaited<ReturnType<typeof gatewayServer>>;

if (import.meta.main) {
  await using server = await gatewayServer();
  const { body } = await fetch(`${server.url}/client.js`);
  await body?.pipeTo(Deno.stdout.writable, { preventClose: true });
}
