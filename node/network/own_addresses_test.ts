import { assertEquals, assertStringIncludes } from "@std/assert";
import { OwnAddresses } from "./own_addresses.ts";

Deno.test("OwnAddresses announces the IP addresses of links for a listener on all interfaces", () => {
  const own = new OwnAddresses([]);
  own.listen(["tcp://0.0.0.0:7946", "ws://[::]:80/cluster", "memory://a"]);
  assertEquals(own.announced(), ["memory://a"]);
  assertEquals(own.hidden?.address, "tcp://0.0.0.0:7946");
  assertStringIncludes(own.hidden?.remedy ?? "", "`advertise`");
  assertEquals(own.announced("tcp://10.0.0.7:49152"), [
    "tcp://10.0.0.7:7946",
    "ws://10.0.0.7:80/cluster",
    "memory://a",
  ]);
  assertEquals(
    own.announced(),
    ["memory://a"],
    "a stranger teaches it nothing",
  );
  for (
    const local of [
      "tcp://[::ffff:10.0.0.7]:1",
      "tcp://[fe80::1%eth0]:1",
      "tcp://[fd00::7]:1",
      "quic://0.0.0.0:1",
      "memory://1",
      undefined,
    ]
  ) own.learn(local);
  assertEquals(own.announced(), [
    "tcp://10.0.0.7:7946",
    "ws://10.0.0.7:80/cluster",
    "ws://[fd00::7]:80/cluster",
    "memory://a",
  ]);
  assertEquals(own.reachableAt(["tcp://0.0.0.0:1", "memory://b"]), [
    "tcp://10.0.0.7:1",
    "memory://b",
  ]);
  assertEquals(own.hidden, undefined);
});

Deno.test("OwnAddresses keeps the latest IP addresses, and announces what is advertised alone", () => {
  const own = new OwnAddresses([]);
  own.listen(["tcp://0.0.0.0:1"]);
  for (let i = 0; i < 9; i++) own.learn(`tcp://10.0.0.${i}:5`);
  assertEquals(
    own.announced(),
    [5, 6, 7, 8].map((i) => `tcp://10.0.0.${i}:1`),
  );
  const advertised = new OwnAddresses(["tcp://example.org:1"]);
  advertised.listen(["tcp://0.0.0.0:1"]);
  advertised.learn("tcp://10.0.0.7:5");
  assertEquals(advertised.announced(), ["tcp://example.org:1"]);
  assertEquals(advertised.reachableAt(["tcp://0.0.0.0:1"]), [
    "tcp://10.0.0.7:1",
  ]);
  assertEquals(advertised.hidden, undefined);
});

Deno.test("OwnAddresses names the listener for both kinds of IP addresses on a host with IPv6 alone", () => {
  const own = new OwnAddresses([]);
  own.listen(["tcp://0.0.0.0:7946"]);
  own.learn("tcp://[fd00::7]:49152");
  assertStringIncludes(own.hidden?.remedy ?? "", "listen on tcp://[::]:7946");
  own.listen(["tcp://[::]:7946"]);
  assertEquals(own.hidden, undefined);
  assertEquals(own.announced(), ["tcp://[fd00::7]:7946"]);
});

Deno.test("a reported address counts only if it is an IP address, and for the transport of a listener", () => {
  const own = new OwnAddresses([]);
  own.listen(["quic://[::]:7946"]);
  own.learnSeen("ws://10.0.0.1:80", "10.0.0.9");
  own.learnSeen("quic://10.0.0.1:7946", "a:b/c");
  own.learnSeen("quic://10.0.0.1:7946", "");
  assertEquals(own.announced(), []);
  own.learnSeen("quic://10.0.0.1:7946", "fd00::7");
  assertEquals(own.announced(), ["quic://[fd00::7]:7946"]);
});
