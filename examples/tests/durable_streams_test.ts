/** Three servers of `durable_streams.ts`, against the suite and the client of the protocol's authors. */
import { assert, assertEquals } from "@std/assert";
import {
  DurableStream,
  IdempotentProducer,
  stream,
} from "@durable-streams/client";
import { Servers } from "./_servers.ts";

const SUITE = new URL("../../tools/conformance/", import.meta.url);
/** Number of its tests, without those of subscriptions. */
const CASES = 332;
/** Number of messages between two kills. */
const BATCH = 50;

/** Runs a program, and fails with its output unless it succeeds. */
async function run(
  [program = "", ...args]: readonly string[],
  options: Deno.CommandOptions,
): Promise<void> {
  const { success, stdout, stderr } = await new Deno.Command(program, {
    ...options,
    args,
  }).output();
  const decoder = new TextDecoder();
  assert(
    success,
    (decoder.decode(stdout) + decoder.decode(stderr)).slice(-8_000),
  );
}

async function passesSuite(servers: Servers, cwd: string): Promise<void> {
  for (const name of ["package.json", "package-lock.json"]) {
    await Deno.copyFile(new URL(name, SUITE), `${cwd}/${name}`);
  }
  await Deno.copyFile(
    new URL("durable_streams.mjs", SUITE),
    `${cwd}/suite.test.mjs`,
  );
  await run(
    ["npm", "ci", "--ignore-scripts", "--no-audit", "--prefer-offline"],
    { cwd },
  );
  await servers.ready();
  const urls = [1, 2, 3].map((id) => servers.url(id, ""));
  await run([
    ...["node", "node_modules/vitest/vitest.mjs", "run", "--testTimeout=60000"],
    ...["--reporter=dot", "--reporter=json", "--outputFile=report.json"],
  ], { cwd, env: { SERVERS: urls.join(), NO_COLOR: "1" } });
  const report = JSON.parse(await Deno.readTextFile(`${cwd}/report.json`));
  assertEquals(report.numPassedTests, CASES);
}

async function survivesKills(servers: Servers): Promise<void> {
  let next = 0;
  /** As a load balancer, it tries the next server if one is down. */
  const balanced: typeof fetch = async (url, init) => {
    const { pathname, search } = new URL(
      url instanceof Request ? url.url : url,
    );
    for (;;) {
      init?.signal?.throwIfAborted();
      try {
        const response = await fetch(
          servers.url(next++ % 3 + 1, pathname + search),
          init,
        );
        // A server that dies within its response has not answered.
        const body = await response.bytes();
        if (response.status < 500) {
          return new Response(body.length > 0 ? body : null, response);
        }
      } catch {
        // The server does not run.
      }
    }
  };
  const options = { url: servers.url(1, "/numbers"), fetch: balanced };
  const numbers = await DurableStream.create({
    ...options,
    contentType: "application/json",
  });
  const live = await stream<number>({
    ...options,
    offset: "-1",
    live: "long-poll",
  });
  const followed = Array.fromAsync(live.jsonStream());
  const errors: Error[] = [];
  const producer = new IdempotentProducer(numbers, "counter", {
    fetch: balanced,
    maxBatchBytes: 20,
    onError: (error) => void errors.push(error),
  });
  let count = 0;
  const send = (): void => {
    for (let i = 0; i < BATCH; i++) producer.append(`${count++}`);
  };
  // One of them owns the stream.
  for (const id of [1, 2, 3]) {
    send();
    await producer.flush();
    send();
    await servers.signal(id, "SIGKILL");
    await producer.flush();
    servers.start(id);
    await servers.ready();
  }
  await producer.close();
  const all = Array.from({ length: count }, (_, n) => n);
  assertEquals(errors, []);
  assertEquals(await followed, all);
  assertEquals(
    await (await stream<number>({ ...options, live: false })).json(),
    all,
  );
}

Deno.test("three servers of Durable Streams", async (test) => {
  await using servers = new Servers("stores/durable_streams.ts", {
    LONG_POLL: "500",
  });
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir({ prefix: "devts_conformance_" });
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  await test.step("pass the conformance suite", () =>
    passesSuite(servers, folder));
  await test.step("give its client each message once while each is killed", () =>
    survivesKills(servers));
});
