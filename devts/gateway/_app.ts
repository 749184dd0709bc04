/** An application with a gateway, for tests. */
import { createNode, type NodeOptions } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { memory } from "@devts/transport/memory";
import { z } from "zod";
import { jobs, PermanentError } from "../jobs/mod.ts";
import { MAX_ARGUMENTS } from "./input.ts";
import { gateway, GatewayError, type GatewayOptions } from "./mod.ts";

export class Room extends KeyedObject<string> {
  say(line: string): number {
    this.store.append("line/", line);
    this.emit(line);
    return this.lines().length;
  }
  lines(): string[] {
    return this.store.list("line/");
  }
  wipe(): void {
    this.store.clear();
  }
  fail(isPublic: boolean): void {
    throw isPublic ? new GatewayError(409, "Taken") : new Error("secret");
  }
  shout(length: number): void {
    this.emit("x".repeat(length));
  }
  override onWatch(): string[] {
    if (this.key === "gone") throw new GatewayError(404, "Deleted");
    return this.lines();
  }
}

type Options =
  & Pick<
    GatewayOptions<unknown, unknown, unknown, unknown>,
    "limits" | "origins" | "prefix" | "rateLimit"
  >
  & {
    /** Returns the name of the user in place of the header. */
    readonly nameOf?: (request: Request, context: unknown) => unknown;
  };

/** Starts the application. The header `authorization` is the name of the user. */
export async function startApp(
  { nameOf, ...options }: Options = {},
  more: Partial<NodeOptions> = {},
  join?: readonly string[],
) {
  const node = createNode({
    cluster: "test",
    storage: memoryStorage(),
    logLevel: "none",
    ...more,
  });
  const rooms = node.use("rooms", objects(Room));
  const sums = node.use("sums", jobs<number[], number>());
  sums.work((all) => {
    if (all.length === 0) throw new PermanentError("secret");
    return all.reduce((sum, n) => sum + n);
  });
  const users = new Map([
    ["ada", { id: "ada", barred: ["vault"] }],
    ["bob", { id: "bob", barred: ["vault"] }],
  ]);
  const errors: unknown[] = [];
  /** The arguments of `echo`, and the data of the event `any`. */
  const received: unknown[] = [];
  node.on("any", (data) => void received.push(data));
  const handler = gateway({
    authorize: async (request, context) =>
      users.get(
        String(
          nameOf
            ? await nameOf(request, context)
            : request.headers.get("authorization"),
        ),
      ),
    objects: {
      rooms: {
        objects: rooms,
        watch: (user, key) => !user.barred.includes(key),
        methods: {
          say: {
            args: [z.string().max(100)],
            run: (room, user, line: string) => room.say(`${user.id}: ${line}`),
          },
          twice: async (room) => [await room.say("1"), await room.say("2")],
          fail: {
            args: [z.boolean().default(false)],
            run: (room, _user, isPublic: boolean) => room.fail(isPublic),
          },
          now: () => new Date(0),
          echo: {
            args: Array.from(
              { length: MAX_ARGUMENTS },
              () => z.unknown().optional(),
            ),
            run(_room, _user, ...all: unknown[]) {
              const args = all.slice(
                0,
                all.findLastIndex((arg) => arg !== undefined) + 1,
              );
              received.push(args);
              return args;
            },
          },
          find: {
            args: [z.string().optional(), z.iso.datetime()],
            run: (_room, _user, text: string | undefined, since: string) =>
              `${text ?? "all"} since ${since}`,
          },
          pay: async () => await sums.result(await sums.add([])),
        },
      },
      unwatched: { objects: rooms },
    },
    jobs: {
      sums: {
        jobs: sums,
        data: z.array(z.number()),
        add: (user, data) => user.id === "ada" || data.length < 3,
      },
      closed: { jobs: sums },
    },
    events: {
      ping: { node, data: z.number(), emit: (user) => user.id === "ada" },
      any: { node, emit: (_user, _data: unknown) => true },
    },
    onError: (error) => void errors.push(error),
    ...options,
  });
  if (join) await node.start({ listen: `memory://${node.id}`, join });
  await Promise.all([rooms.ready, sums.ready]);
  /** Sends a request of Ada. With a body, it is a POST. */
  const send = (
    path: string,
    body?: unknown,
    headers: Record<string, string> = {},
  ): Promise<Response> =>
    handler(
      new Request(`http://app.test/api${path}`, {
        headers: { authorization: "ada", ...headers },
        ...body !== undefined && {
          method: "POST",
          body: typeof body === "string" ? body : JSON.stringify(body),
        },
      }),
    );
  return {
    node,
    rooms,
    sums,
    users,
    errors,
    received,
    handler,
    send,
    [Symbol.asyncDispose]: (): Promise<void> => node.close(),
  };
}

export type App = Awaited<ReturnType<typeof startApp>>;

/** Starts two servers of one cluster. The first stores the objects. */
export async function startPair(
  options: Options = {},
): Promise<readonly [App, App] & AsyncDisposable> {
  const shared = { transport: memory(), voters: ["a"] };
  const a = await startApp(options, { ...shared, id: "a" }, []);
  const b = await startApp(options, { ...shared, id: "b" }, a.node.addresses);
  return Object.assign([a, b] as const, {
    [Symbol.asyncDispose]: async (): Promise<void> =>
      void await Promise.all([b.node.close(), a.node.close()]),
  });
}

/** Records what a watch reports. */
export class Heard {
  readonly states: unknown[] = [];
  readonly events: unknown[] = [];
  readonly statuses: string[] = [];

  start(state: unknown): void {
    this.states.push(state);
  }
  event(event: unknown): void {
    this.events.push(event);
  }
  status(status: string, error?: { readonly status: number }): void {
    this.statuses.push(error ? `${status} ${error.status}` : status);
  }
  /** Waits until the last status is this one. */
  is(status: string): Promise<void> {
    return until(() => this.statuses.at(-1) === status);
  }
}

/** Waits until a condition holds, for up to a minute. */
export async function until(condition: () => unknown): Promise<void> {
  for (const end = Date.now() + 60_000; !await condition();) {
    if (Date.now() > end) throw new Error(`Still false: ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** Reads a stream of events until it has a text, and returns all that it has read. */
export async function readUntil(
  { body }: Response,
  wanted: string,
): Promise<string> {
  let text = "";
  for await (const part of body?.values({ preventCancel: true }) ?? []) {
    text += new TextDecoder().decode(part);
    if (text.includes(wanted)) return text;
  }
  throw new Error(`The stream ended without ${wanted}: ${text.slice(-500)}`);
}
