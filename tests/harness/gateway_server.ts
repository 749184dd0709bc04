/**
 * A server with a gateway, for this version and released ones. As a program, it stores the objects, prints its URL and
 * its address, and exits at the end of its input.
 */
import { createNode } from "@devts/devts";
import { gateway } from "@devts/devts/gateway";
import { KeyedObject, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";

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

/** Starts a server that joins another, or without an address the one that stores the objects. */
export async function gatewayServer(address?: string) {
  const node = createNode({
    cluster: "test",
    voters: ["owner"],
    logLevel: "none",
    ...!address && { id: "owner", storage: memoryStorage() },
  });
  const rooms = node.use("rooms", objects(Room));
  const noted: unknown[] = [];
  node.on("noted", (data) => void noted.push(data));
  const users = new Set(["ada"]);
  const api = gateway({
    // It decides once for each request, as the middleware of a session does.
    authorize: (
      _,
      { user, expires }: { user: string | null; expires: number },
    ) => expires > now ? user : null,
    objects: {
      rooms: {
        objects: rooms,
        watch: () => true,
        methods: {
          say: (room, _user, line: string) => room.say(line),
          echo: (_room, _user, ...args: unknown[]) => args,
        },
      },
    },
    events: { noted: { node, emit: (_user, _data: unknown) => true } },
    limits: { recheck: 500 },
  });
  let now = 0;
  const web = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => {
      if (request.url.endsWith("/expire")) return new Response(`${++now}`);
      const name = request.headers.get("authorization") ?? "";
      return api(request, {
        user: users.has(name) ? name : null,
        expires: now + 1,
      });
    },
  );
  await node.start({
    listen: "tcp://127.0.0.1:0",
    join: address ? [address] : [],
  });
  await rooms.ready;
  return {
    api,
    node,
    noted,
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
  const { url, node } = await gatewayServer();
  await Deno.stdout.write(
    new TextEncoder().encode(`${url} ${node.addresses[0]}\n`),
  );
  await new Response(Deno.stdin.readable).text();
  Deno.exit();
}
