import { assert, assertEquals } from "@std/assert";
import { createCertificate } from "./_certificate.ts";
import { hostToDial, resolveHost } from "./hosts.ts";
import { anyAddressFor, reaches } from "./quic_endpoint.ts";
import { combine } from "./combine.ts";
import { memory } from "./memory.ts";
import { quic } from "./quic.ts";
import { tcp } from "./tcp.ts";
import { tls } from "./tls.ts";
import type { Transport } from "./types.ts";
import { websocket } from "./websocket.ts";
import { wrapTransport } from "./wrap.ts";

Deno.test("resolveHost() returns the addresses of a name, and none for an IP address or an unknown name", async () => {
  const found = await resolveHost({ hostname: "localhost", port: 1 });
  assert(found.length > 0);
  for (const { host, ip } of found) {
    assertEquals(host, "localhost");
    assert(ip === "127.0.0.1" || ip === "::1", ip);
  }
  for (const hostname of ["127.0.0.1", "::1", "no-such-host.invalid"]) {
    assertEquals(await resolveHost({ hostname, port: 1 }), []);
  }
});

Deno.test({
  name: "resolveHost() prompts for no permission",
  permissions: { net: ["localhost:1", "127.0.0.1"] },
  async fn() {
    assertEquals(await resolveHost({ hostname: "localhost", port: 1 }), []);
  },
});

Deno.test("hostToDial() uses the IP address only for its own host", () => {
  const at = { host: "a", ip: "10.0.0.1" };
  assertEquals(hostToDial("a", at), "10.0.0.1");
  assertEquals(hostToDial("b", at), "b");
  assertEquals(hostToDial("a"), "a");
});

const { cert, key } = await createCertificate("replicas.invalid");
const certified = { cert, key, caCerts: [cert] };
const TRANSPORTS: readonly (readonly [string, string, Transport])[] = [
  ["tcp()", "tcp", tcp()],
  ["tls()", "tls", tls(certified)],
  ["quic()", "quic", quic(certified)],
  ["websocket()", "ws", websocket()],
  ["wrapTransport()", "tcp", wrapTransport(combine(tcp(), memory()), {})],
];
for (const [name, scheme, transport] of TRANSPORTS) {
  const ignore = scheme === "quic" && Deno.env.has("WINEPREFIX") &&
    Deno.build.os === "windows";
  const reason = ignore ? " (skipped: Wine cannot open a socket for QUIC)" : "";
  Deno.test(
    `${name} dials an IP address and checks the name of the other end${reason}`,
    { ignore },
    async () => {
      const listener = await transport.listen(`${scheme}://127.0.0.1:0`);
      const { port } = new URL(listener.address);
      // This name does not resolve, and the certificate has no other one.
      const address = `${scheme}://replicas.invalid:${port}`;
      const at = { host: "replicas.invalid", ip: "127.0.0.1" };
      const dialling = transport.connect(address, { at }).then(
        async (dialled) => {
          await dialled.send(Uint8Array.of(7));
          return dialled;
        },
      );
      for await (const accepted of listener) {
        assertEquals(await accepted.receive(), Uint8Array.of(7));
        if (scheme !== "quic") assertEquals(accepted.local, listener.address);
        await Promise.all([accepted.close(), (await dialling).close()]);
        break;
      }
      await listener.close();
      assertEquals(await transport.resolve?.(address), []);
      const local = await transport.resolve?.(`${scheme}://localhost:${port}`);
      assert(local !== undefined && local.length > 0);
    },
  );
}

Deno.test("a QUIC socket is bound to the family of the IP address that it dials", () => {
  assertEquals(anyAddressFor("10.0.0.1"), "0.0.0.0");
  assertEquals(anyAddressFor("fd00::1"), "::");
  assertEquals(anyAddressFor("example.org"), "::");
  const cases: readonly (readonly [string, string, string, boolean])[] = [
    ["::", "10.0.0.1", "linux", true],
    ["::", "10.0.0.1", "windows", false],
    ["::", "fd00::1", "windows", true],
    ["::", "example.org", "linux", true],
    ["::", "example.org", "windows", false],
    ["0.0.0.0", "10.0.0.1", "windows", true],
    ["0.0.0.0", "fd00::1", "linux", false],
    ["127.0.0.1", "127.0.0.1", "linux", true],
    ["127.0.0.1", "10.0.0.1", "linux", false],
    ["10.0.0.1", "10.0.0.2", "linux", true],
  ];
  for (const [from, to, os, isReached] of cases) {
    assertEquals(reaches(from, to, os), isReached, `${from} to ${to}, ${os}`);
  }
});
