import { assert, assertEquals } from "@std/assert";
import { createNode, type Logger, type Node } from "@devts/devts";
import { createSecret } from "@devts/protocol/secret";
import {
  combine,
  type Connection,
  type Transport,
  wrapTransport,
} from "@devts/transport";
import { quic } from "@devts/transport/quic";
import { tcp } from "@devts/transport/tcp";
import { websocket } from "@devts/transport/websocket";

interface Talk {
  say(text: string): void;
}

const quiet: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Callbacks for the events that a node receives. */
const ears = new WeakMap<Node<Talk>, (text: string, from: string) => void>();

/** Creates a node that handles events from the start. */
function make(
  id: string,
  transport: Transport,
  secret?: Uint8Array,
): Node<Talk> {
  const node = createNode<Talk>({
    cluster: "test",
    id,
    transport,
    logger: quiet,
    ...(secret ? { secret } : { insecure: true }),
  });
  node.on("say", (text, { from }) => ears.get(node)?.(text, from));
  return node;
}

/** Nodes with the other nodes that they can reach. */
type Reach = readonly (readonly [Node<Talk>, readonly Node<Talk>[]])[];

/** Resolves once each node knows all nodes that it can reach. */
async function met(reach: Reach): Promise<void> {
  await Promise.all(reach.map(([node, others]) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    const check = (): void => {
      if (others.every(({ id }) => node.members.has(id))) resolve();
    };
    node.onSystem("join", check);
    check();
    return promise;
  }));
}

/** Sends an event from one node. Resolves to the events that the others received. */
async function received(
  sender: Node<Talk>,
  others: readonly Node<Talk>[],
): Promise<string[]> {
  const hearing = others.map((node) =>
    new Promise<string>((resolve) => {
      ears.set(node, (text, from) => {
        if (from === sender.id) resolve(text);
      });
    })
  );
  await sender.emit("say", `from ${sender.id}`);
  return await Promise.all(hearing);
}

Deno.test("nodes with several transports are reached over each common one", async () => {
  await using both = make("both", combine(tcp(), websocket()));
  await using either = make("either", combine(websocket(), tcp()));
  await using plain = make("plain", tcp());
  await using web = make("web", websocket());
  for (const node of [both, either]) {
    await node.listen("tcp://127.0.0.1:0");
    await node.listen("ws://127.0.0.1:0/cluster");
  }
  // The joining node finds each entry node by an address of its own kind of transport.
  const [byTcp = "", byWeb = ""] = both.addresses;
  await either.join(byWeb);
  await plain.join(byTcp);
  await web.join(byWeb);
  // No node relays, so nodes without a common transport cannot reach each other.
  const reach: Reach = [
    [both, [either, plain, web]],
    [either, [both, plain, web]],
    [plain, [both, either]],
    [web, [both, either]],
  ];
  await met(reach);
  for (const [sender, others] of reach) {
    const text = `from ${sender.id}`;
    assertEquals(await received(sender, others), others.map(() => text));
  }
});

Deno.test("a node with a secret uses QUIC and TLS at the same time", async () => {
  const secret = createSecret();
  await using both = make("both", combine(quic(), tcp()), secret);
  await using fast = make("fast", quic(), secret);
  await using usual = make("usual", tcp(), secret);
  await using outsider = make("outsider", quic(), createSecret());
  await both.listen("quic://127.0.0.1:0");
  await both.listen("tcp://127.0.0.1:0");
  await fast.listen("quic://127.0.0.1:0");
  const [byQuic = "", byTcp = ""] = both.addresses;
  assertEquals(await fast.join(byQuic), 1);
  assertEquals(await usual.join(byTcp), 1);
  const refused = await outsider.join(byQuic).catch((error) => error);
  assert(refused instanceof Error);
  await met([[both, [fast, usual]], [fast, [both]], [usual, [both]]]);

  assertEquals(await received(both, [fast, usual]), ["from both", "from both"]);
  assertEquals(await received(fast, [both]), ["from fast"]);
  assertEquals(await received(usual, [both]), ["from usual"]);
});

Deno.test("nodes on all interfaces learn their address from their peers if connections lack `local`, as with QUIC", async () => {
  const blind = (): Transport =>
    wrapTransport(tcp(), {
      connection: (inner) =>
        new Proxy(inner, {
          get(target, name: keyof Connection): unknown {
            const value = name === "local" ? undefined : target[name];
            return typeof value === "function" ? value.bind(target) : value;
          },
        }),
    });
  await using first = make("first", blind());
  await using second = make("second", blind());
  await using third = make("third", blind());
  const entry = (await first.listen("tcp://0.0.0.0:0")).replace(
    "0.0.0.0",
    "127.0.0.1",
  );
  for (const node of [second, third]) {
    await node.listen("tcp://0.0.0.0:0");
    await node.join(entry);
    assertEquals(node.addresses.map((one) => new URL(one).hostname), [
      "127.0.0.1",
    ]);
  }
  await met([[third, [first, second]]]);
  assertEquals(await received(third, [first, second]), [
    "from third",
    "from third",
  ]);
});
