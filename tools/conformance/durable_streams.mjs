/**
 * The conformance suite of Durable Streams, for Vitest. `examples/tests/durable_streams_test.ts` installs and runs it.
 * Each request goes to the next of the servers whose URLs are in the variable `SERVERS`.
 */
import { once } from "node:events";
import { createServer, request as forward } from "node:http";
import process from "node:process";

// Only the test installs it, so `deno check` must not look for it.
const SUITE = "@durable-streams/server-conformance-tests";
const { runConformanceTests } = await import(SUITE);

const servers = process.env.SERVERS.split(",");
let next = 0;

const balancer = createServer((request, response) => {
  const { url: path, method, headers } = request;
  const server = servers[next++ % servers.length];
  const options = { path, method, headers, agent: false };
  const forwarded = forward(server, options, (answer) => {
    const { connection: _, ...rest } = answer.headers;
    answer.pipe(response.writeHead(answer.statusCode, rest));
    response.flushHeaders();
  });
  request.pipe(forwarded.on("error", () => response.destroy()));
  response.on("close", () => forwarded.destroy());
});
// No keep-alive timeout: a test blocks this process for seconds, and the overdue timeout would reset the next request.
balancer.keepAliveTimeout = 0;
await once(balancer.listen(0, "127.0.0.1").unref(), "listening");

runConformanceTests({ baseUrl: `http://127.0.0.1:${balancer.address().port}` });
