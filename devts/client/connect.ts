/** Turns the properties of a client into requests. */
import { Failure } from "./failure.ts";
import { EXACT_KEY } from "./names.ts";
import { readLog, readTopic } from "./topic_reader.ts";
import { Transport } from "./transport.ts";
import type {
  ClientOptions,
  LogReadOptions,
  PageOptions,
  ReadOptions,
  Watcher,
} from "./types.ts";
import { fieldsOf, UNDEFINED } from "./values.ts";
import { Watches } from "./watches.ts";

/** Time for which each request for a result waits in the gateway, in seconds. */
const WAIT = 5;

/** Returns data with `null` for `undefined` in arrays, as JSON has it. An event cannot have the latter. */
function withNulls(data: unknown): unknown {
  if (Array.isArray(data)) {
    return Array.from(data, (item) => withNulls(item) ?? null);
  }
  const isPlain = data && Object.getPrototypeOf(data) === Object.prototype;
  return isPlain
    ? Object.fromEntries(
      Object.entries(fieldsOf(data)).map((
        [name, one],
      ) => [name, withNulls(one)]),
    )
    : data;
}

/** Returns a client without types. */
export function connect(url: string | URL, options: ClientOptions): object {
  const transport = new Transport(url, options);
  const watches = new Watches(transport);
  const resultOf = ({ result }: Record<string, unknown>): unknown =>
    options.exact ? result : result ?? null;

  function objectOf(name: string, key: string): object {
    return withAll((method) =>
      method === "watch"
        ? (handler: Watcher<unknown, unknown>) =>
          watches.add(name, String(key), handler)
        : async (...args: unknown[]) => {
          while (args.length > 0 && args.at(-1) === undefined) args.pop();
          const path = pathOf("objects", name, key, method);
          return resultOf(await transport.call({ path, body: [args] }));
        }
    );
  }

  function runOf(name: string, id: string): object {
    const path = pathOf("workflows", name, id);
    return {
      async get(): Promise<unknown> {
        const run = await transport.call({ path });
        return { ...run, result: run.result ?? null };
      },
      result: (more?: { signal?: AbortSignal }) =>
        awaitResult("run", path, more?.signal),
      async send(
        message: string,
        data?: unknown,
        more?: object,
      ): Promise<unknown> {
        return (await submit(
          pathOf("workflows", name, id, message),
          data,
          more,
        )).sent;
      },
    };
  }

  function submit(
    path: string,
    data: unknown,
    more?: object,
  ): Promise<Record<string, unknown>> {
    // In JSON, a field without a value would be left out.
    const body = { ...more, data: data === undefined ? UNDEFINED : data };
    return transport.call({ path, body: [body] });
  }

  function find(
    path: string,
    where: object = {},
    { limit, after, signal }: PageOptions = {},
  ): Promise<unknown> {
    const query = new URLSearchParams({
      // JSON would drop a label that is `undefined`, which the gateway must refuse.
      where: JSON.stringify(where, (_, value: unknown) => value ?? null),
      ...limit !== undefined && { limit: String(limit) },
      ...after && { after },
    });
    return transport.call({ path: `${path}?${query}`, signal });
  }

  async function awaitResult(
    what: "job" | "run",
    path: string,
    signal?: AbortSignal,
  ): Promise<unknown> {
    for (;;) {
      const answer = await transport.call({
        path: `${path}${path.includes("?") ? "&" : "?"}wait=${WAIT}`,
        wait: 1_000 * WAIT,
        signal,
      });
      const { state } = answer;
      if (state === "done") return resultOf(answer);
      if (state === "failed" || state === "cancelled") {
        const why = state === "failed" ? "has failed" : "was cancelled";
        throw new Failure(200, state, `The ${what} ${why}`);
      }
    }
  }

  // Only the types say whether a name is that of objects, a queue, a topic, a workflow or an event.
  return withAll((name) =>
    Object.assign((key: string) => objectOf(name, key), {
      async add(data: unknown, more?: object): Promise<unknown> {
        return (await submit(pathOf("jobs", name), data, more)).id;
      },
      async get(id: string): Promise<unknown> {
        const job = await transport.call({ path: pathOf("jobs", name, id) });
        return { ...job, result: job.result ?? null };
      },
      result: async (id: string, more?: { signal?: AbortSignal }) =>
        await awaitResult("job", pathOf("jobs", name, id), more?.signal),
      async publish(data: unknown, more?: object): Promise<unknown> {
        return (await submit(pathOf("topics", name), data, more)).position;
      },
      read: (first?: string | ReadOptions, more?: LogReadOptions) =>
        typeof first === "string" || typeof first === "number"
          ? readLog(watches, name, first, more)
          : readTopic(watches, name, first),
      async start(data: unknown, more?: object): Promise<unknown> {
        return (await submit(pathOf("workflows", name), data, more)).id;
      },
      find: (where?: object, more?: PageOptions) =>
        find(pathOf("objects", name), where, more),
      findRuns: (where?: object, more?: PageOptions) =>
        find(pathOf("workflows", name), where, more),
      run: (id: string) => runOf(name, id),
      async emit(data: unknown): Promise<void> {
        await transport.call({
          path: pathOf("events", name),
          body: [options.exact ? data : withNulls(data)],
          isUnsafe: true,
        });
      },
    })
  );
}

function pathOf(...segments: readonly string[]): string {
  if (segments.some((segment) => /^\.{0,2}$/.test(segment ?? ""))) {
    throw new TypeError('A key or an id in a URL cannot be "", "." or ".."');
  }
  const encoded = segments.map(encodeURIComponent);
  const query = encoded[2]?.includes("%2F")
    ? `?${EXACT_KEY}=${encoded[2]}`
    : "";
  return `/${encoded.join("/")}${query}`;
}

/** Returns an object with a property for each name, except those that JavaScript itself looks for. */
function withAll(get: (name: string) => unknown): object {
  const plain: Record<string | symbol, unknown> = {};
  return new Proxy(plain, {
    get: (_, name) =>
      typeof name === "symbol" || /^(then|toJSON|toString|valueOf)$/.test(name)
        ? plain[name]
        : get(name),
  });
}
