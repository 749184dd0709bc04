import { createNode, type NodeOptions } from "@devts/devts";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { Networks } from "../../tests/harness/networks.ts";
import { type Result, run } from "./_run.ts";

const CLI = import.meta.resolve("./mod.ts");
const NEEDS = "needs --join ADDRESS and --cluster NAME";
const unavailable = await Networks.unavailable();

/** Starts a server on a free port, and collects its warnings. */
async function serve(options: Partial<NodeOptions> = {}) {
  const warnings: string[] = [];
  const warn = (line: string): void => void warnings.push(line);
  const logger = { debug() {}, info() {}, warn, error: warn };
  const node = createNode({ cluster: "shop", id: "one", logger, ...options });
  const address = await node.listen("tcp://127.0.0.1:0");
  return { node, address, warnings, [Symbol.asyncDispose]: () => node.close() };
}

/** Runs a command as a process, with only these variables of devts. `through` runs it on another host. */
async function devts(
  args: readonly string[],
  variables: Readonly<Record<string, string>>,
  through: readonly string[] = [],
): Promise<Result> {
  const [program, ...rest] = [...through, Deno.execPath()];
  const { code, stdout, stderr } = await new Deno.Command(program, {
    args: [...rest, "run", "-A", "--quiet", CLI, ...args],
    env: { DATABASE_URL: "", CLUSTER_SECRET: "", ...variables },
  }).output();
  const decoder = new TextDecoder();
  return { code, out: decoder.decode(stdout), errors: decoder.decode(stderr) };
}

Deno.test("a command asks a server without a secret for its cluster, which is no warning", async () => {
  for (const cluster of ["shop", 'a "b", the acceptor', "ü".repeat(64)]) {
    await using server = await serve({ cluster });
    const { code, out, errors } = await run(
      "members",
      "--join",
      server.address,
    );
    assertEquals([code, errors], [0, ""]);
    assertMatch(out, /^one /m);
    assertEquals([server.warnings, server.node.counters.refused], [[], 0]);
  }
});

Deno.test("a server with a secret does not tell its cluster", async () => {
  await using server = await serve({ cluster: "bank", secret: createSecret() });
  const { code, errors } = await run("members", "--join", server.address);
  assertEquals([code, errors.includes("bank")], [2, false]);
  assertStringIncludes(errors, "it has a secret");
  assertStringIncludes(errors, NEEDS);
});

Deno.test("a command with a secret does not take the cluster of a server without one", async () => {
  await using server = await serve();
  const variables = { CLUSTER_SECRET: encodeSecret(createSecret()) };
  const args = ["members", "--join", server.address];
  for (
    const result of [
      await devts(args, variables),
      await run(...args, "--secret", "file"),
    ]
  ) {
    assertEquals(result.code, 2);
    assertStringIncludes(result.errors, NEEDS);
  }
});

Deno.test("a command waits for the name of the cluster only until --timeout", async () => {
  using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const port = `${silent.addr.port}`;
  const { code, errors } = await run(
    "members",
    "--join",
    port,
    "--timeout",
    "50",
  );
  assertEquals(code, 2);
  assertStringIncludes(errors, "it does not answer");
});

Deno.test({
  name: `a command without options joins the server at the default port${
    unavailable ? ` (skipped: ${unavailable})` : ""
  }`,
  ignore: unavailable !== null,
  async fn() {
    // In a network of its own, nothing else has that port.
    await using networks = await Networks.make([{
      name: "a",
      networks: ["lan"],
    }]);
    const host = networks.on("a");
    const alone = await devts(["members"], {}, host);
    assertEquals(alone.code, 2);
    assertStringIncludes(alone.errors, NEEDS);

    const program = `import { createNode } from "@devts/devts";
      await createNode({ cluster: "shop", id: "one", logLevel: "none" }).start();
      console.log("started");`;
    const [command = "", ...args] = host;
    await using server = new Deno.Command(command, {
      args: [...args, Deno.execPath(), "eval", program],
      cwd: new URL(".", import.meta.url),
      stdout: "piped",
    }).spawn();
    for await (const _ of server.stdout) break;
    const { out, errors } = await devts(["members"], {}, host);
    assertEquals(errors, 'Using cluster "shop" at tcp://127.0.0.1:7946\n');
    assertMatch(out, /^one /m);
    const other = await devts(["members", "--cluster", "blog"], {}, host);
    assertEquals(other.code, 1);
    assertStringIncludes(other.errors, 'use --cluster "shop"');
  },
});
