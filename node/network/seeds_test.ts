import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { pass, passFor } from "../tests/_support.ts";
import { FAILED, Surroundings } from "./_surroundings.ts";
import type { DialResult } from "./dialer.ts";
import { Seeds } from "./seeds.ts";

const SERVICE = "tcp://service:7946";
/** The address leads to this node, over another machine such as a load balancer. */
const SELF: DialResult = { type: "self", isLocal: false };

Deno.test("Seeds dials each IP address of a name, and later those that were added", async () => {
  const around = new Surroundings();
  const { clock, names, announced } = around;
  const seeds = new Seeds(around.options);
  const nodes = new Map([["10.0.0.1", "self"], ["10.0.0.2", "bob"]]);
  around.bound = ["tcp://10.0.0.1:7946"];
  around.answer = (place) => {
    const id = nodes.get(new URL(place).hostname);
    if (id === undefined) return FAILED;
    if (id === "self") return SELF;
    announced.set(id, [place]);
    return { type: "linked", id };
  };
  names.set("service", ["10.0.0.1", "10.0.0.2"]);
  const results = await passFor(clock, seeds.add(SERVICE));
  assertEquals(results.map(({ type }) => type).sort(), ["linked", "self"]);
  assertEquals(await around.dialledWithin(60_000), [], "both are known");
  // A pod is rescheduled.
  nodes.set("10.0.0.3", "cyd");
  names.set("service", ["10.0.0.1", "10.0.0.3"]);
  assertEquals(await around.dialledWithin(11_000), ["tcp://10.0.0.3:7946"]);
  around.links.delete("cyd");
  announced.delete("cyd");
  assertEquals(await around.dialledWithin(11_000), ["tcp://10.0.0.3:7946"]);
  assertEquals(around.log.of("warn"), []);
  seeds.close();
  assertEquals(clock.pending, 0);
});

Deno.test("Seeds does not dial an entry node that it reaches over a relay", async () => {
  const around = new Surroundings();
  const seeds = new Seeds(around.options);
  around.answer = () => ({ type: "linked", id: "bob" });
  around.announced.set("bob", ["tcp://10.0.0.2:7946"]);
  await passFor(around.clock, seeds.add("tcp://10.0.0.2:7946"));
  around.links.delete("bob");
  around.relayed.add("bob");
  assertEquals(await around.dialledWithin(60_000), []);
  around.relayed.delete("bob");
  assertEquals(await around.dialledWithin(11_000), ["tcp://10.0.0.2:7946"]);
  seeds.close();
});

Deno.test("Seeds dials an entry node within a second after its link has ended", async () => {
  const around = new Surroundings();
  const seeds = new Seeds(around.options);
  const address = "tcp://10.0.0.2:7946";
  around.answer = () => ({ type: "linked", id: "bob" });
  around.announced.set("bob", [address]);
  await passFor(around.clock, seeds.add(address));
  for (let i = 0; i < 10; i++) {
    assertEquals(await around.dialledWithin(10_000), []);
    around.links.delete("bob");
    seeds.lost("bob");
    assertEquals(await around.dialledWithin(1_000), [address]);
  }
  seeds.close();
});

Deno.test("Seeds keeps dialling a name that leads to this node alone, and warns once", async () => {
  const around = new Surroundings();
  const { clock, names, log } = around;
  const seeds = new Seeds(around.options);
  around.answer = () => SELF;
  names.set("service", ["10.0.0.1"]);
  await passFor(clock, seeds.add(SERVICE));
  await pass(clock, 9_000);
  assertEquals(log.of("warn"), []);
  await pass(clock, 60_000);
  const [warning = "", ...more] = log.of("warn");
  assertStringIncludes(warning, `"${SERVICE}" has led to this node alone`);
  assertEquals(more, []);
  names.set("service", ["10.0.0.1", "10.0.0.2"]);
  around.answer = (place) =>
    place.includes("10.0.0.2") ? { type: "linked", id: "bob" } : SELF;
  await pass(clock, 11_000);
  assertEquals([...around.links], ["bob"]);
  seeds.close();
});

Deno.test("Seeds dials a name that does not resolve yet, and logs its first answer once", async () => {
  const around = new Surroundings();
  const { clock, names, log } = around;
  const seeds = new Seeds(around.options);
  await passFor(clock, seeds.add(SERVICE));
  assertEquals(around.dialled, [SERVICE]);
  names.set("service", ["10.0.0.2", "10.0.0.3"]);
  around.answer = (id) => ({ type: "linked", id });
  const places = ["tcp://10.0.0.2:7946", "tcp://10.0.0.3:7946"];
  assertEquals(await around.dialledWithin(5_000), places);
  assertEquals(log.of("info"), [
    `node "ada": entry node "${SERVICE}" answered`,
  ]);
  seeds.close();
});

Deno.test("Seeds does not log the answer of an entry node if there are members", async () => {
  const around = new Surroundings();
  const { clock, names, log, links } = around;
  links.add("cyd");
  const seeds = new Seeds(around.options);
  await passFor(clock, seeds.add(SERVICE));
  names.set("service", ["10.0.0.2"]);
  around.answer = () => ({ type: "linked", id: "bob" });
  await pass(clock, 5_000);
  assertEquals([[...links], log.of("info")], [["cyd", "bob"], []]);
  seeds.close();
});

Deno.test("Seeds finds the nodes behind a load balancer one after the other", async () => {
  const around = new Surroundings();
  const { clock } = around;
  const seeds = new Seeds(around.options);
  const answers: DialResult[] = [
    SELF,
    SELF,
    { type: "linked", id: "bob" },
    { type: "linked", id: "bob" },
    { type: "linked", id: "cyd" },
  ];
  let count = 0;
  around.answer = () => answers[count++ % answers.length] ?? FAILED;
  await passFor(clock, seeds.add(SERVICE));
  await pass(clock, 10_000);
  assertEquals(
    [...around.links],
    ["bob"],
    "the first two dials led to this node",
  );
  await pass(clock, 60_000);
  assertEquals([...around.links], ["bob", "cyd"]);
  const before = around.dialled.length;
  await pass(clock, 600_000);
  const rate = (around.dialled.length - before) / 10;
  assert(rate < 3, `${rate} dials per minute, though all are linked`);
  seeds.close();
});

Deno.test("Seeds dials at most 8 of many IP addresses at a time, and each of them in the end", async () => {
  const around = new Surroundings();
  const { clock, names } = around;
  const seeds = new Seeds(around.options);
  const ips = Array.from({ length: 50 }, (_, i) => `10.0.0.${i}`);
  names.set("service", ips);
  await passFor(clock, seeds.add(SERVICE));
  await pass(clock, 600_000);
  assertEquals(new Set(around.dialled).size, ips.length);
  assert(around.maxRunning <= 8, `${around.maxRunning} at the same time`);
  seeds.close();
});

Deno.test("Seeds finds all servers behind the public address that each of them announces", async () => {
  const around = new Surroundings();
  const { clock, announced, links, log } = around;
  const address = "ws://example.com/cluster";
  around.own = [address];
  const seeds = new Seeds(around.options);
  around.answer = () => SELF;
  await passFor(clock, seeds.add(address));
  await pass(clock, 20_000);
  const [warning = "", ...more] = log.of("warn");
  assertStringIncludes(warning, `"${address}" has led to this node alone`);
  assertEquals(more, []);
  for (const id of ["bob", "cyd"]) {
    announced.set(id, [address]);
    around.answer = () => ({ type: "linked", id });
    await pass(clock, 61_000);
    assert(links.has(id), `it has not found ${id}`);
  }
  const before = around.dialled.length;
  await pass(clock, 600_000);
  const rate = (around.dialled.length - before) / 10;
  assert(rate < 3, `${rate} dials per minute, though all are linked`);
  seeds.close();
});

Deno.test("Seeds neither warns of an address where the node itself listens, nor dials it again", async () => {
  for (
    const [bound, address] of [
      ["tcp://10.0.0.1:7946", "tcp://10.0.0.1:7946"],
      ["tcp://0.0.0.0:7946", "tcp://localhost:7946"],
      ["tcp://0.0.0.0:7946", "tcp://0.0.0.0:7946"],
    ] as const
  ) {
    const around = new Surroundings();
    around.bound = [bound];
    around.answer = () => ({ type: "self", isLocal: true });
    const seeds = new Seeds(around.options);
    await passFor(around.clock, seeds.add(address));
    assertEquals(await around.dialledWithin(60_000), [], address);
    assertEquals(around.log.of("warn"), []);
    assertEquals(seeds.unanswered(), []);
    seeds.close();
  }
});
