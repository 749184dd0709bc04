import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { testRouter } from "@devts/devts/routing/testing";
import { wrapTransport } from "@devts/devts/transport";
import { memory } from "@devts/devts/transport/memory";
import { type Process, start } from "./_process.ts";
import { greet, isMember, meet, silent } from "./_support.ts";
import { beaconRouter } from "../layers/own_router.ts";

interface Greeting {
  greet(name: string): string;
}

Deno.test("A chat works with beaconRouter()", async () => {
  const parts = { transport: memory(), router: beaconRouter() };
  const { ada, bob } = await greet("memory://ada", parts);
  assertEquals(ada, ["* b is here", "b: hi"]);
  assertEquals(bob, ["* Ada is here", "Ada: hello"]);
});

Deno.test("own_router.ts runs the chat of chat.ts over a relaying node", async () => {
  await using ada = start("layers/own_router.ts", ["--name", "Ada"]);
  await using bob = start("layers/own_router.ts", [
    await portOf(ada),
    "--name",
    "Bob",
  ]);
  await using cyd = start("layers/own_router.ts", [
    await portOf(bob),
    "--name",
    "Cyd",
  ]);
  await Promise.all([
    ada.line(/^\* Cyd is here$/),
    cyd.line(/^\* Ada is here$/),
  ]);
  await ada.type("hello");
  await cyd.line(/^Ada: hello$/);
  cyd.kill("SIGTERM");
  await ada.line(/ is gone: left /);
});

async function portOf(process: Process): Promise<string> {
  return (await process.line(/cluster port (\d+)/))[1] ?? "";
}

Deno.test("beaconRouter() connects the ends of a line without a link", async () => {
  const dialled: string[] = [];
  const network = memory();
  const transport = wrapTransport(network, {
    connect(address, options) {
      dialled.push(address);
      return network.connect(address, options);
    },
  });
  const options = {
    cluster: "test",
    transport,
    logger: silent,
    router: beaconRouter(),
  };
  await using ada = createNode<Greeting>({ ...options, id: "ada" });
  await using bob = createNode<Greeting>({ ...options, id: "bob" });
  await using cyd = createNode<Greeting>({ ...options, id: "cyd" });
  for (const node of [ada, bob, cyd]) {
    node.on("greet", (name) => `hello ${name}`);
  }
  await ada.listen("memory://ada");
  await bob.listen("memory://bob");
  await meet(bob, ada);
  await meet(cyd, bob);
  await Promise.all([isMember(cyd, "ada"), isMember(ada, "cyd")]);

  assertEquals(await cyd.request("ada", "greet", "Cyd"), "hello Cyd");
  assertEquals(await ada.emit("greet", "all"), { nodes: 2, dropped: 0 });
  assertEquals(dialled, ["memory://ada", "memory://bob"]);
});

// The test suite for routers. The exceptions are the guarantees that this router does not
// give.
const lost = "it has no acknowledgements, so it does not notice lost packets";
const overtaken = "packets can overtake each other when a route changes";
const skip = {
  "receive() accepts a packet once, from any neighbour":
    "packets to one node have no numbers",
  "undelivered() reports every packet that is lost with a link": lost,
  "undelivered() reports packets for a node that has become silent": lost,
};
testRouter("beaconRouter()", beaconRouter(), { topology: "mesh" });
testRouter("beaconRouter()", beaconRouter(), { topology: "line", skip });
testRouter("beaconRouter()", beaconRouter(), {
  topology: "ring",
  skip: {
    ...skip,
    "send() reaches all nodes once, in the order of each sender": overtaken,
  },
});
testRouter("beaconRouter()", beaconRouter(), {
  topology: "changing",
  skip: { "a new link does not change the order of packets": overtaken },
});
