/** The logs of objects through the gateway: over plain HTTP, and with the client. */
import { z } from "zod";
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { LogObject, objects } from "@devts/node/objects";
import { client } from "../client/mod.ts";
import { type App, readUntil, startApp, startPair, until } from "./_app.ts";
import { gateway, type GatewayLimits } from "./mod.ts";

class Chat extends LogObject<string> {
  say(...lines: string[]): void {
    for (const line of lines) this.log.append(line);
  }
  trim(before: number): void {
    this.log.trim(before);
  }
  erase(): void {
    this.store.clear();
  }
}

/** Adds chats to a server. A user may read those whose keys begin with its name. */
function chatsOf({ node }: App, limits: GatewayLimits = { recheck: 600_000 }) {
  const chats = node.use("chats", objects(Chat));
  const barred = new Set<string>();
  const handler = gateway({
    authorize: ({ headers }) => headers.get("authorization"),
    objects: {
      chats: {
        objects: chats,
        read: (user, key) => key.startsWith(user) && !barred.has(user),
        methods: {
          log: {
            args: [z.string()],
            run: (chat, _user, line: string) => chat.say(line),
          },
          read: () => "a method",
        },
      },
      watched: { objects: chats, watch: () => true },
    },
    limits,
  });
  const send = (path: string, headers = {}): Promise<Response> =>
    handler(
      new Request(`http://app.test/api${path}`, {
        headers: { authorization: "ada", ...headers },
      }),
    );
  return { chats, barred, handler, send };
}

type Chats = ReturnType<typeof chatsOf>;

function clientOf(next: () => Chats, mode = "stream") {
  return client<Chats["handler"]>("http://app.test", {
    headers: { authorization: "ada" },
    fetch: (url, init) =>
      next().handler(new Request(url.replace("stream", mode), init)),
  });
}

async function codeOf(work: Promise<unknown>): Promise<unknown> {
  return Reflect.get(await assertRejects(() => work, Error), "code");
}

Deno.test("only the rule `read` opens a log, and it also guards the methods", async () => {
  await using app = await startApp();
  const server = chatsOf(app);
  await server.chats.get("bob").say("secret");
  const statuses: number[] = [];
  for (
    const path of [
      "chats/bob/log",
      "watched/bob/log",
      "chats/ada/events",
      "chats/ada/log?from=yesterday",
      "chats/ada/log?after=1",
      "chats/ada/log?from=1",
    ]
  ) {
    const response = await server.send(`/objects/${path}`);
    statuses.push(response.status);
    await response.body?.cancel();
  }
  assertEquals(statuses, [403, 404, 404, 400, 400, 410]);
  const api = clientOf(() => server);
  assertEquals(await codeOf(api.chats.read("bob").next()), "forbidden");
  assertEquals(await codeOf(api.chats("bob").log("hi")), "forbidden");
  // @ts-expect-error -- it has no rule `read`
  assertEquals(await codeOf(api.watched.read("ada").next()), "not_found");
  assertEquals(await api.chats("ada").read(), "a method");
  assertEquals(server.handler.counters.watches, 0);
  assertThrows(
    () =>
      gateway({
        authorize: () => "ada",
        objects: { rooms: { objects: app.rooms, read: () => true } },
      }),
    TypeError,
    "extends LogObject",
  );
});

Deno.test("an EventSource resumes at its id, and learns that its place is gone", async () => {
  await using app = await startApp();
  const { chats, send } = chatsOf(app);
  await chats.get("ada").say("one", "two");
  const read = async (wanted: string, id = ""): Promise<string> => {
    const headers = { accept: "text/event-stream", "last-event-id": id };
    const response = await send("/objects/chats/ada/log", headers);
    return await readUntil(response, wanted)
      .finally(() => response.body?.cancel());
  };
  const [, id] = /"one"}\nid: (.*)/.exec(await read('"two"')) ?? [];
  const rest = await read('data: {"position":1,"data":"two"}', id);
  assert(id && !rest.includes('"one"'));
  await chats.get("ada").trim(2);
  assertStringIncludes(await read("id: gone", id), '"code":"trimmed"');
  const { paths } = await (await send("/openapi.json")).json();
  assertEquals(Object.keys(paths["/objects/chats/{key}/log"]), ["post", "get"]);
});

for (const mode of ["stream", "poll"]) {
  Deno.test(`in the mode ${mode}, a client gets each entry once while its requests change servers`, async () => {
    await using pair = await startPair();
    const servers = pair.map((app) => chatsOf(app, { recheck: 100 }));
    let requests = 0;
    const api = clientOf(() => servers[requests++ % 2] as Chats, mode);
    const key = "ada/ä b";
    await api.chats(key).log("0");
    let count = 0;
    for await (const { position, data } of api.chats.read(key)) {
      assertEquals([position, data satisfies string], [count, `${count}`]);
      if (++count > 5) break;
      const before = requests;
      await until(() => requests > before);
      await api.chats(key).log(`${count}`);
    }
    assertEquals(count, 6);
  });
}

Deno.test("a log that exceeds the buffer arrives whole", async () => {
  await using app = await startApp();
  const server = chatsOf(app, { buffer: 50_000 });
  const lines = Array.from({ length: 80 }, (_, n) => `${n}`.padEnd(10_000));
  await server.chats.get("ada").say(...lines);
  const read: string[] = [];
  for await (const { data } of clientOf(() => server).chats.read("ada")) {
    if (read.push(data) === lines.length) break;
  }
  assertEquals(read, lines);
  assertEquals(server.handler.counters.errors, {});
});

Deno.test("a client's loop ends when the key is deleted, or its user loses the right", async () => {
  await using app = await startApp();
  const server = chatsOf(app);
  const api = clientOf(() => server);
  const endOf = async (change: () => Promise<void>): Promise<unknown> => {
    await server.chats.get("ada").say("hello");
    const entries = api.chats.read("ada");
    await entries.next();
    await change();
    return await codeOf(entries.next());
  };
  assertEquals(await endOf(() => server.chats.get("ada").erase()), "diverged");
  assertEquals(
    await endOf(async () => {
      server.barred.add("ada");
      await server.handler.recheck();
      await server.chats.get("ada").say("secret");
    }),
    "forbidden",
  );
});
