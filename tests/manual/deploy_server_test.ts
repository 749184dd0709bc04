import { assert, assertEquals } from "@std/assert";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { eventually } from "../../node/tests/_support.ts";
import { freePort } from "../../tools/runner/_ports.ts";
import { TEST_CONFIG } from "../../tools/members.ts";
import { start } from "../../examples/tests/_process.ts";

const SOURCE = await Deno.readTextFile(
  new URL("../../examples/deploy/server.ts", import.meta.url),
);
const hostname = "127.0.0.1";

/** Resolves to the status of a response, or to 0 if there is none. */
async function statusAt(port: number, path: string): Promise<number> {
  const response = await fetch(`http://${hostname}:${port}/${path}`, {
    headers: { connection: "close" },
  }).catch(() => null);
  await response?.body?.cancel();
  return response?.status ?? 0;
}

Deno.test("after SIGTERM, the deployed server closes its shop, finishes a sale, and still answers probes", async () => {
  const [probes, shop, gate] = [freePort(), freePort(), freePort()];
  // A single voter on loopback, whose sales wait for the test.
  const program = Object.entries({
    "listen(9090": `listen(${probes}, "${hostname}"`,
    "listen(8000": `listen(${shop}, "${hostname}"`,
    ', "app-1", "app-2"]': "]",
    'join: required("JOIN")': `listen: "tcp://${hostname}:0"`,
    "const seat = await":
      `await fetch("http://${hostname}:${gate}/"); const seat = await`,
  }).reduce((code, [from, to]) => {
    assert(code.includes(from), `The example has no ${from}`);
    return code.replace(from, to);
  }, SOURCE);
  await using stack = new AsyncDisposableStack();
  const cwd = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(cwd, { recursive: true }));
  await Deno.writeTextFile(`${cwd}/server.ts`, program);
  const [reached, released] = [
    Promise.withResolvers<void>(),
    Promise.withResolvers<Response>(),
  ];
  stack.use(Deno.serve({ hostname, port: gate, onListen() {} }, () => {
    reached.resolve();
    return released.promise;
  }));
  const release = (): void => released.resolve(new Response());
  stack.defer(release);
  await using server = start(`file://${cwd}/server.ts`, [], {
    cwd,
    permissions: ["-A", "--config", TEST_CONFIG],
    env: { CLUSTER_SECRET: encodeSecret(createSecret()), NODE_ID: "app-0" },
  });
  await server.line(/^open on port/);
  await eventually(async () => await statusAt(probes, "ready") === 200);

  const sale = fetch(`http://${hostname}:${shop}/friday`, { method: "POST" });
  await Promise.race([reached.promise, sale]);
  server.kill("SIGTERM");
  await eventually(async () => await statusAt(shop, "") === 0);
  const statuses = [
    await statusAt(probes, "health"),
    await statusAt(probes, "ready"),
  ];
  release();
  assertEquals(await (await sale).text(), "seat 1\n");
  assertEquals(statuses, [200, 503]);
  assertEquals((await server.status).code, 0, server.lines.join("\n"));
});
