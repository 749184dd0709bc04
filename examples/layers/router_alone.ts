/**
 * A router without a node, in another program. Four workers in a ring are linked by plain
 * `MessagePort`s, and reach each other through the workers between them. Of this project,
 * it imports only `@devts/routing`.
 *
 * ```sh
 * deno run --allow-read=. examples/layers/router_alone.ts
 * ```
 *
 * In a project of your own, it needs `npx jsr add @std/cli`.
 *
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import {
  incarnationAt,
  type Lane,
  type NodeId,
  type Peer,
} from "@devts/routing";
import { systemClock } from "@devts/routing/clock";
import { mapRouter } from "@devts/routing/map";

/** Messages from the program to a worker. */
type Command =
  | { readonly do: "link"; readonly port: MessagePort }
  | { readonly do: "unlink"; readonly id: NodeId }
  | { readonly do: "say"; readonly text: string; readonly to: NodeId | "all" };

/** Messages from a worker to the program: a line to print, or the number of reachable workers. */
type Report = string | number;

/** Messages on a link: first the peer, then packets. */
type Parcel = Peer | { readonly packet: Uint8Array; readonly lane: Lane };

// -- In a worker --

/** Runs a router on the ports that it gets. */
function runNode(id: NodeId, program: MessagePort): void {
  const self = { id, incarnation: incarnationAt(Date.now()), addresses: [] };
  const ports = new Map<NodeId, MessagePort>();
  let reached = 0;

  const router = mapRouter()({
    self,
    clock: systemClock(),
    random: Math.random,
    links: {
      send(to, packet, lane) {
        ports.get(to)?.postMessage({ packet, lane });
        return ports.has(to);
      },
      // The program chooses the links.
      connect() {},
      disconnect: unlink,
    },
    up: {
      deliver: (from, payload) =>
        report(
          `${id} heard "${new TextDecoder().decode(payload)}" from ${from}`,
        ),
      undelivered: (to, _head, lastHop, reason) =>
        report(`${id} did not reach ${to}: ${reason} (last at ${lastHop})`),
    },
  });

  function link(port: MessagePort): void {
    let peer: NodeId | null = null;
    port.onmessage = ({ data }: MessageEvent<Parcel>) => {
      if ("id" in data) {
        peer = data.id;
        ports.set(peer, port);
        router.link({ type: "up", peer: data });
      } else if (peer !== null) router.receive(peer, data.packet, data.lane);
      if (router.nodes.size === reached) return;
      reached = router.nodes.size;
      report(reached);
    };
    port.postMessage(self);
  }

  function unlink(peer: NodeId): void {
    ports.get(peer)?.close();
    ports.delete(peer);
    router.link({ type: "down", id: peer, reason: "unlinked" });
  }

  function say(text: string, to: NodeId | "all"): void {
    const via = to === "all" ? "" : `, by way of ${router.route(to)?.path[1]}`;
    report(`${id} says "${text}" to ${to}${via}`);
    router.send(to === "all" ? to : [to], new TextEncoder().encode(text));
  }

  function report(message: Report): void {
    program.postMessage(message);
  }

  program.onmessage = ({ data: command }: MessageEvent<Command>) => {
    if (command.do === "link") link(command.port);
    else if (command.do === "unlink") unlink(command.id);
    else say(command.text, command.to);
  };
}

// -- In the program --

/** A worker as the program sees it. */
class RouterWorker {
  readonly id: NodeId;
  readonly #worker = new Worker(import.meta.url, { type: "module" });
  readonly #port: MessagePort;
  readonly #waiting = new Map<Report, () => void>();

  constructor(id: NodeId) {
    const { port1, port2 } = new MessageChannel();
    this.id = id;
    this.#port = port1;
    this.#worker.postMessage({ id, port: port2 }, [port2]);
    port1.onmessage = ({ data: message }: MessageEvent<Report>) => {
      if (typeof message === "string") console.log(message);
      this.#waiting.get(message)?.();
    };
  }

  send(command: Command): void {
    this.#port.postMessage(command, "port" in command ? [command.port] : []);
  }

  /** Resolves once the worker has sent this message. */
  reported(message: Report): Promise<void> {
    return new Promise((resolve) => this.#waiting.set(message, resolve));
  }

  end(): void {
    this.#worker.terminate();
    this.#port.close();
  }
}

function link(a: RouterWorker, b: RouterWorker): void {
  const { port1, port2 } = new MessageChannel();
  a.send({ do: "link", port: port1 });
  b.send({ do: "link", port: port2 });
}

async function main(): Promise<void> {
  const ada = new RouterWorker("ada");
  const bob = new RouterWorker("bob");
  const cyd = new RouterWorker("cyd");
  const dan = new RouterWorker("dan");
  const all = [ada, bob, cyd, dan];

  const ready = Promise.all(all.map((node) => node.reported(3)));
  link(ada, bob);
  link(bob, cyd);
  link(cyd, dan);
  link(dan, ada);
  await ready;
  console.log("ada, bob, cyd and dan form a ring, and have a map of it");

  const first = cyd.reported('cyd heard "hello" from ada');
  ada.send({ do: "say", text: "hello", to: "cyd" });
  await first;

  console.log("the link between ada and bob ends");
  ada.send({ do: "unlink", id: "bob" });
  bob.send({ do: "unlink", id: "ada" });
  const second = cyd.reported('cyd heard "hello again" from ada');
  ada.send({ do: "say", text: "hello again", to: "cyd" });
  await second;

  const others = all.filter((node) => node !== ada);
  const last = Promise.all(
    others.map((node) =>
      node.reported(`${node.id} heard "good night" from ada`)
    ),
  );
  ada.send({ do: "say", text: "good night", to: "all" });
  await last;
  for (const node of all) node.end();
}

if ("WorkerGlobalScope" in globalThis) {
  addEventListener("message", (event) => {
    if (!(event instanceof MessageEvent)) return;
    const { id, port }: { id: NodeId; port: MessagePort } = event.data;
    runNode(id, port);
  }, { once: true });
} else if (import.meta.main) {
  const { help } = parseArgs(Deno.args, { boolean: ["help"] });
  if (!help) await main();
  else {
    console.log(
      "Usage: deno run --allow-read=. examples/layers/router_alone.ts",
    );
  }
}
