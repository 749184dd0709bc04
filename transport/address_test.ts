import { assertEquals, assertThrows } from "@std/assert";
import { parseHostPort, withPort } from "./address.ts";

Deno.test("parseHostPort() parses names, IPv4 and IPv6", () => {
  const cases: [string, string, number][] = [
    ["tcp://127.0.0.1:0", "127.0.0.1", 0],
    ["tcp://node-1.example.org:7946", "node-1.example.org", 7946],
    ["tcp://[::1]:65535", "::1", 65535],
    ["tcp://[fe80::1%eth0]:1", "fe80::1%eth0", 1],
    [" tcp://a:1\n", "a", 1],
    ["TCP://a:1/", "a", 1],
    ["tcp://example.org.:1", "example.org.", 1],
  ];
  for (const [address, hostname, port] of cases) {
    assertEquals(parseHostPort(address, "tcp"), { hostname, port });
  }
});

Deno.test("parseHostPort() reports the error and the expected form", () => {
  const cases: [string, string][] = [
    ["", "does not start with"],
    ["udp://a:1", "does not start with"],
    ["tcp://a:1,tcp://b:1", "several addresses"],
    ["tcp://a:1 tcp://b:1", "several addresses"],
    ["tcp://", "port is missing"],
    ["tcp://a", "port is missing"],
    ["tcp://[::1]", "port is missing"],
    ["tcp://:1", "host is missing"],
    ["tcp://::1:1", "needs brackets"],
    ["tcp://[a]:1", "is not a host name"],
    ["tcp://user@a:1", "is not a host name"],
    ["tcp://a b:1", "is not a host name"],
    ["tcp://a:1/path", "is not a port"],
    ["tcp://a:", "is not a port"],
    ["tcp://a:-1", "is not a port"],
    ["tcp://a:65536", "is not a port"],
    ["tcp://a:1e3", "is not a port"],
  ];
  for (const [address, detail] of cases) {
    const error = assertThrows(() => parseHostPort(address, "tcp"), TypeError);
    for (const part of [`"${address}"`, detail, "tcp://127.0.0.1:7946"]) {
      assertEquals(error.message.includes(part), true, error.message);
    }
  }
});

Deno.test("withPort() keeps the host unchanged", () => {
  assertEquals(withPort("tcp://localhost:0", 5), "tcp://localhost:5");
  assertEquals(withPort("tcp://[::1]:0", 5), "tcp://[::1]:5");
  assertEquals(withPort(" TCP://LocalHost:0/", 5), "tcp://LocalHost:5");
});
