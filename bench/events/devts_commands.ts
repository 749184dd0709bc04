/**
 * What the programs of devts do in the benchmark, as a user would write it: `devts.ts` in Deno, and
 * `peers/programs/devts.ts` in other runtimes.
 */
import type { Node } from "@devts/devts";
import { Arrivals } from "./arrivals.ts";
import {
  type BytesKind,
  type Item,
  itemOf,
  kindOf,
  SIZES,
  stamp,
  template,
} from "./payload.ts";
import { REQUEST_SIZE, requests } from "./requests.ts";
import { type Command, now, until } from "../harness/serve.ts";

/** The events of the benchmark. */
export interface Events {
  object(item: Item): void;
  bytes(bytes: Uint8Array): void;
  echo(bytes: Uint8Array): Uint8Array;
}

/**
 * Returns the commands of a node.
 *
 * @param listenAt The address at which it listens.
 * @param cpuTime Returns the CPU time of this process, in ms.
 * @param reuseBytes Whether the handler of bytes keeps none of them.
 */
export function devtsCommands(
  node: Node<Events>,
  listenAt: string,
  cpuTime: () => number,
  reuseBytes = false,
): Readonly<Record<string, Command>> {
  const arrivals = new Arrivals({ cpuTime, keeps: !reuseBytes });
  let server = "";
  node.on("object", (item) => arrivals.addObject(item));
  node.on("bytes", (bytes) => arrivals.addBytes(bytes), { reuseBytes });
  node.on("echo", (bytes) => bytes);

  async function publishObjects(first: number, end: number): Promise<void> {
    for (let sequence = first; sequence < end; sequence++) {
      await node.emit("object", itemOf(sequence));
    }
  }

  async function publishBytes(
    kind: BytesKind,
    first: number,
    end: number,
  ): Promise<void> {
    const bytes = template(SIZES[kind]);
    for (let sequence = first; sequence < end; sequence++) {
      // The bytes are encoded when `emit` returns, so they can be reused.
      await node.emit("bytes", stamp(bytes, sequence));
    }
  }

  /** Resolves once all events have been handled. The replies arrive after them. */
  async function flush(): Promise<void> {
    const bytes = template(REQUEST_SIZE);
    await Promise.all(
      Array.from(node.members.keys(), (id) => node.request(id, "echo", bytes)),
    );
  }

  return {
    listen: async () => ({
      id: node.id,
      address: await node.listen(listenAt),
    }),
    join: async (args) => ({ joined: await node.join(args.text("address")) }),
    linked: async (args) => {
      server = args.text("server");
      await until(() => node.members.size === args.number("nodes"), 10_000);
      return { nodes: node.members.size };
    },
    expect: (args) =>
      arrivals.expect(
        kindOf(args.text("kind")),
        args.number("first"),
        args.number("count"),
      ),
    arrived: () => arrivals.arrived(),
    publish: async (args) => {
      const startedAt = now();
      const cpu = cpuTime();
      const kind = kindOf(args.text("kind"));
      const first = args.number("first");
      const end = first + args.number("count");
      if (kind === "object128") await publishObjects(first, end);
      else await publishBytes(kind, first, end);
      await flush();
      return { startedAt, cpu: cpuTime() - cpu };
    },
    request: (args) =>
      requests({
        count: args.number("count"),
        inFlight: args.number("inFlight"),
        cpuTime,
        request: (bytes) => node.request(server, "echo", bytes),
      }),
  };
}
