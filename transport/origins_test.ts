import { assertEquals } from "@std/assert";
import { isAllowedPage } from "./origins.ts";

const LOCAL = "ws://127.0.0.1:8000/cluster";

Deno.test("isAllowedPage() allows programs, pages of this machine and those of the listener's host", () => {
  const allowed: [origin: string, host: string, address: string][] = [
    ["", "127.0.0.1:8000", LOCAL],
    ["http://127.0.0.1:8000", "127.0.0.1:8000", LOCAL],
    ["http://localhost:5173", "127.0.0.1:8000", LOCAL],
    ["https://LocalHost.", "localhost", LOCAL],
    ["http://app.localhost:3000", "127.0.0.1:8000", LOCAL],
    ["http://[::1]:3000", "[::1]:8000", LOCAL],
    ["http://[::ffff:127.0.0.1]", "127.0.0.1:8000", LOCAL],
    ["http://0.0.0.0:8080", "127.0.0.1:8000", LOCAL],
    ["file://", "127.0.0.1:8000", LOCAL],
    // Behind a proxy that changes the host.
    ["https://example.com", "127.0.0.1:8000", "wss://example.com/cluster"],
    ["https://EXAMPLE.com:443", "", "wss://example.com./cluster"],
    // In a local network, by the address or the name of the machine.
    ["http://10.0.0.7:3000", "10.0.0.7:8000", "ws://0.0.0.0:8000"],
    ["http://[fd00::7]:3000", "[FD00:0::7]:8000", "ws://[::]:8000"],
    ["http://printer.local", "Printer.local.:8000", "ws://0.0.0.0:8000"],
    ["http://printer", "printer", "ws://0.0.0.0:8000"],
  ];
  for (const [origin, host, address] of allowed) {
    assertEquals(isAllowedPage(origin, host, address, []), true, origin);
  }
});

Deno.test("isAllowedPage() refuses pages of other sites, and those that hide their origin", () => {
  const refused: [origin: string, host: string, address: string][] = [
    ["https://elsewhere.example", "127.0.0.1:8000", LOCAL],
    ["null", "127.0.0.1:8000", LOCAL],
    ["null", "null", LOCAL],
    ["chrome-extension://abcdef", "127.0.0.1:8000", LOCAL],
    ["http://127.0.0.1.example.com", "127.0.0.1:8000", LOCAL],
    ["http://localhost.example.com", "127.0.0.1:8000", LOCAL],
    ["http://203.0.113.5", "127.0.0.1:8000", LOCAL],
    ["http://example.com, http://localhost", "127.0.0.1:8000", LOCAL],
    ["https://sub.example.com", "127.0.0.1", "wss://example.com/cluster"],
    // A public name that was pointed at this machine after its page had loaded.
    ["http://evil.example:8000", "evil.example:8000", LOCAL],
    ["http://evil.example:8000", "evil.example:8000", "ws://0.0.0.0:8000"],
  ];
  for (const [origin, host, address] of refused) {
    assertEquals(isAllowedPage(origin, host, address, []), false, origin);
  }
});

Deno.test("isAllowedPage() allows the origins that a program lists", () => {
  const isAllowed = (origin: string, ...listed: string[]): boolean =>
    isAllowedPage(origin, "127.0.0.1:8000", LOCAL, listed);
  assertEquals(isAllowed("https://a.example", "https://A.example:443/"), true);
  assertEquals(isAllowed("http://a.example", "https://a.example"), false);
  assertEquals(isAllowed("https://b.example", "https://a.example"), false);
  assertEquals(isAllowed("null", "null"), true);
  assertEquals(isAllowed("https://b.example", "*"), true);
});
