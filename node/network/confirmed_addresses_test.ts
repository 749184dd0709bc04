import { assert, assertEquals } from "@std/assert";
import {
  type Address,
  type Connection,
  type Transport,
  wrapTransport,
} from "@devts/transport";
import { memory } from "@devts/transport/memory";
import { ConfirmedAddresses } from "./confirmed_addresses.ts";
import { eventually, pass, passFor, peer, turn } from "../tests/_support.ts";
import { virtualWorld } from "../tests/_world.ts";

/** Creates the addresses of a node with a link from 10.0.0.7. It answers at `answering`. */
function setUp(answering: readonly Address[]) {
  const dialled: Address[] = [];
  const misplaced: unknown[] = [];
  const linked = new Map([["ada", "tcp://10.0.0.7:50000"]]);
  const confirmed = new ConfirmedAddresses({
    remote: (id) => linked.get(id) ?? null,
    dialable: (addresses) => addresses.slice(0, 4),
    fault: async (address) => {
      dialled.push(address);
      await turn();
      return answering.includes(address) ? null : "refused";
    },
    misplaced: (...report) => misplaced.push(report),
  });
  return { confirmed, dialled, linked, misplaced };
}

const HERE = "tcp://10.0.0.7:7946";
const NAMED = "tcp://ada.example:7946";
const TRAP = "tcp://192.0.2.1:25";

Deno.test("ConfirmedAddresses.has() accepts the host that the link of a node comes from", async () => {
  const { confirmed, dialled, linked } = setUp([]);
  assertEquals(confirmed.has("ada", HERE), true);
  assertEquals(confirmed.has("ada", NAMED), false);
  await confirmed.check({ ...peer("ada"), addresses: [HERE] });
  assertEquals(dialled, []);
  // It stays known once the link has ended.
  linked.clear();
  assertEquals(confirmed.has("ada", HERE), true);
  assertEquals(confirmed.has("ada", "tcp://10.0.0.7:7947"), false);
});

Deno.test("ConfirmedAddresses.check() dials each other address once", async () => {
  const { confirmed, dialled, linked } = setUp([NAMED]);
  const addresses = [HERE, NAMED, TRAP];
  await confirmed.check({ ...peer("ada"), addresses });
  assertEquals(dialled, [NAMED, TRAP]);
  assertEquals(confirmed.has("ada", NAMED), true);
  assertEquals(confirmed.has("ada", TRAP), false);
  assertEquals(confirmed.has("bob", NAMED), false);
  // After the end of the link, nothing is dialled.
  linked.clear();
  await confirmed.check({ ...peer("ada"), addresses: [TRAP] });
  assertEquals(dialled.length, 2);
  assertEquals(confirmed.has("ada", NAMED), true);
});

Deno.test("ConfirmedAddresses.check() reports a node that answers at none of its addresses", async () => {
  const { confirmed, misplaced } = setUp([NAMED]);
  await confirmed.check({ ...peer("ada"), addresses: [TRAP, NAMED] });
  await confirmed.check({ ...peer("ada"), addresses: [] });
  assertEquals(misplaced, []);
  await confirmed.check({ ...peer("ada"), addresses: [TRAP] });
  assertEquals(misplaced, [["ada", TRAP, "refused"]]);
});

Deno.test("ConfirmedAddresses.check() continues with the latest announcement", async () => {
  const { confirmed, dialled } = setUp([NAMED]);
  const announcing = (address: Address) => ({
    ...peer("ada"),
    addresses: [address],
  });
  const first = confirmed.check(announcing(TRAP));
  for (let port = 1; port < 100; port++) {
    await confirmed.check(announcing(`tcp://192.0.2.2:${port}`));
  }
  await confirmed.check(announcing(NAMED));
  await first;
  await eventually(() => confirmed.has("ada", NAMED));
  assertEquals(dialled, [TRAP, NAMED]);
});

Deno.test("ConfirmedAddresses remembers 8 addresses of 4,096 nodes", () => {
  const { confirmed } = setUp([]);
  for (let i = 0; i < 20; i++) confirmed.add("ada", `tcp://h${i}:1`);
  assertEquals(confirmed.has("ada", "tcp://h7:1"), true);
  assertEquals(confirmed.has("ada", "tcp://h8:1"), false);
  for (let i = 0; i < 4_096; i++) confirmed.add(`${i}`, HERE);
  assertEquals(confirmed.has("ada", "tcp://h7:1"), false);
  assertEquals(confirmed.has("0", HERE), true);
});

Deno.test("Node passes on the address of another node only after that node has answered there", async () => {
  await using world = virtualWorld();
  const hosts = new Hosts();
  const options = { insecure: true };
  const on = (id: string, host: string, ...advertise: Address[]) =>
    world.add(id, {
      ...options,
      advertise,
      transport: hosts.on(host, memory(world.network)),
    }).node;
  const entry = on("entry", "10.0.0.1");
  await entry.listen("tcp://10.0.0.1:1");
  const named = on("named", "10.0.0.2", "tcp://named.example:1");
  await named.listen("tcp://named.example:1");
  const wrong = on("wrong", "10.0.0.3", TRAP, "tcp://10.0.0.3:9");
  await passFor(world.clock, named.join("tcp://10.0.0.1:1"));
  await passFor(world.clock, wrong.join("tcp://10.0.0.1:1"));
  await pass(world.clock, 5_000);
  // Both nodes with a link dial the address once.
  assertEquals(hosts.dials.get(TRAP), 2);
  const dials = hosts.dials.get("tcp://named.example:1") ?? 0;

  // A later node learns only the confirmed address.
  const late = on("late", "10.0.0.4");
  await passFor(world.clock, late.join("tcp://10.0.0.1:1"));
  await pass(world.clock, 5_000);
  assert(late.members.has("named"));
  assertEquals(hosts.dials.get("tcp://named.example:1"), dials + 1);
  assertEquals(hosts.dials.get(TRAP), 2);
});

Deno.test("Nodes that listen on all interfaces announce their IP addresses", async () => {
  await using world = virtualWorld();
  const hosts = new Hosts();
  const nodes = [1, 2, 3].map((number) => {
    const host = `10.0.0.${number}`;
    const transport = hosts.on(host, memory(world.network));
    return world.add(`node-${number}`, { insecure: true, transport });
  });
  for (const { node } of nodes) {
    await node.listen("tcp://0.0.0.0:7946");
    assertEquals(node.addresses, []);
    await passFor(world.clock, node.join("tcp://10.0.0.1:7946"));
  }
  await pass(world.clock, 5_000);
  for (const [index, { node, log }] of nodes.entries()) {
    assertEquals(node.addresses, [`tcp://10.0.0.${index + 1}:7946`]);
    for (const { node: other } of nodes) {
      const { how } = node.explain(other.id);
      assertEquals(how, other === node ? "self" : "link");
    }
    assert(!log.of("warn").join().includes("advertise"));
  }
});

Deno.test("Thirty nodes on one host join a node on another at the same time", async () => {
  await using world = virtualWorld();
  const hosts = new Hosts();
  const on = (id: string, host: string) =>
    world.add(id, {
      insecure: true,
      transport: hosts.on(host, memory(world.network)),
    }).node;
  const server = on("server", "10.0.0.1");
  await server.listen("tcp://10.0.0.1:1");
  const workers = Array.from({ length: 30 }, (_, i) => on(`${i}`, "10.0.0.2"));
  const joined = workers.map((node) => node.join("tcp://10.0.0.1:1"));
  await passFor(world.clock, Promise.all(joined), 3_000);
  assertEquals(server.members.size, workers.length);
  assertEquals(server.counters.limits.newPerAddress, 0);
});

/** A network in memory in which each node has a host. */
class Hosts {
  /** Number of dials of each address. */
  readonly dials = new Map<Address, number>();
  /** Hosts of the dialers whose connections are not accepted yet. */
  readonly #dialers: string[] = [];

  on(host: string, inner: Transport): Transport {
    return wrapTransport(inner, {
      schemes: ["tcp"],
      connect: async (address, options) => {
        this.dials.set(address, (this.dials.get(address) ?? 0) + 1);
        const connecting = inner.connect(inMemory(address), options);
        this.#dialers.push(host);
        try {
          return seenAs(await connecting, address, `tcp://${host}:50000`);
        } catch (error) {
          this.#dialers.pop();
          throw error;
        }
      },
      listen: async (address) => {
        const own = address.replace("0.0.0.0", host);
        const listener = await inner.listen(inMemory(own));
        const dialers = this.#dialers;
        return {
          address,
          close: () => listener.close(),
          async *[Symbol.asyncIterator]() {
            for await (const connection of listener) {
              yield seenAs(connection, `tcp://${dialers.shift()}:50000`, own);
            }
          },
          [Symbol.asyncDispose]: () => listener.close(),
        };
      },
    });
  }
}

function inMemory(address: Address): Address {
  return `memory://${address.slice("tcp://".length).replaceAll(":", "-")}`;
}

function seenAs(
  connection: Connection,
  remote: Address,
  local: Address,
): Connection {
  return {
    remote,
    local,
    send: (message) => connection.send(message),
    receive: (options) => connection.receive(options),
    close: (reason) => connection.close(reason),
    [Symbol.asyncIterator]: () => connection[Symbol.asyncIterator](),
    [Symbol.asyncDispose]: () => connection.close(),
  };
}
