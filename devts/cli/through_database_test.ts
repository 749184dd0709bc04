/** Commands that have only `DATABASE_URL` and `CLUSTER_SECRET`. Each is a process, as tests share their environment. */
import {
  assert,
  assertEquals,
  assertMatch,
  assertStringIncludes,
} from "@std/assert";
import { createNode } from "@devts/devts";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { type Transport, wrapTransport } from "@devts/transport";
import { tcp } from "@devts/transport/tcp";
import { eventually, Log } from "../../node/tests/_support.ts";
import { jobs } from "../jobs/mod.ts";
import { Postgres, POSTGRES_BIN, sql } from "../postgres/_server.ts";
import { postgres } from "../postgres/mod.ts";
import { workflow } from "../workflows/mod.ts";
import type { Result } from "./_run.ts";

const SECRET = encodeSecret(createSecret());
const CLI = new URL("./mod.ts", import.meta.url).pathname;
const CONFIG = new URL("../../deno.json", import.meta.url).pathname;

type Variables = Partial<Record<"DATABASE_URL" | "CLUSTER_SECRET", string>>;

function commandOf(variables: Variables, args: string[]): Deno.Command {
  const rights = ["net", "env", "sys", "read", "write"];
  return new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", "--no-check", "--no-prompt", "--config", CONFIG],
      ...rights.map((right) => `--allow-${right}`),
      ...[CLI, ...args],
    ],
    env: { DATABASE_URL: "", CLUSTER_SECRET: "", ...variables },
    stdout: "piped",
    stderr: "piped",
  });
}

async function run(variables: Variables, ...args: string[]): Promise<Result> {
  const { code, stdout, stderr } = await commandOf(variables, args).output();
  const decoder = new TextDecoder();
  return { code, out: decoder.decode(stdout), errors: decoder.decode(stderr) };
}

/** Starts a server on TCP. `accepted` counts the connections to its port. */
async function serve(
  url: string,
  { schema = "devts", cluster = "shop", hasSecret = true } = {},
) {
  const log = new Log();
  const port = { accepted: 0 };
  const transport: Transport = wrapTransport(tcp(), {
    connection(connection, role) {
      if (role === "acceptor") port.accepted++;
      return connection;
    },
  });
  const node = createNode({
    cluster,
    ...hasSecret && { secret: SECRET },
    storage: postgres(url, { schema }),
    logger: log,
    transport,
  });
  const mails = node.use("mails", jobs<string>());
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return { node, log, mails, port, [Symbol.asyncDispose]: () => node.close() };
}

function test(
  name: string,
  fn: (server: Postgres, variables: Variables) => Promise<void>,
): void {
  Deno.test({
    name,
    ignore: !POSTGRES_BIN,
    async fn() {
      await using server = await Postgres.start();
      await fn(server, { DATABASE_URL: server.url, CLUSTER_SECRET: SECRET });
    },
  });
}

test(
  "commands reach servers on TCP through their database alone, and leave no line in their logs",
  async ({ url, folder }, variables) => {
    await using one = await serve(url);
    await using two = await serve(url);
    one.mails.work(() => {});
    await one.mails.add("ada", { delay: 3_600_000 });
    await two.node.ready({ members: 1 });
    const traces = () =>
      [one, two].map(({ log, port }) => [
        port.accepted,
        log.lines.filter(({ level }) => level !== "debug"),
      ]);
    const before = traces();
    const members = await run(variables, "members");
    for (const { node } of [one, two]) {
      assertStringIncludes(members.out, node.id);
    }
    assertEquals((await run(variables, "jobs", "add", "mails", "bob")).code, 0);
    const listed = await run(variables, "jobs", "list");
    assertMatch(listed.out, /^mails +0 +\d +\d +1 /m);
    const saved = await run(variables, "backup", `${folder}/shop.devts`);
    assertMatch(saved.out, /mails\/jobs +1\n/);
    assertEquals([members.errors, listed.errors], ["", ""]);
    await eventually(() => one.node.members.size + two.node.members.size === 2);
    assertEquals(traces(), before);

    const orders = one.node.use(
      "orders",
      workflow((_, buyer: string) => buyer, { labels: (buyer) => ({ buyer }) }),
    );
    await orders.result(await orders.start("ada", { id: "o1" }));
    const { code, out } = await run(variables, "find", "ada");
    assertMatch(`${code} ${out}`, /^0 .*run +orders +o1 +done +buyer="ada"/s);
  },
);

test(
  "a command says what is missing: the secret, the choice of a cluster or a schema, a server, the database",
  async (server, variables) => {
    const { url } = server;
    const fails = async (
      given: Variables,
      args: string[],
      expected: RegExp,
    ) => {
      const { code, errors } = await run(
        { ...variables, ...given },
        "members",
        ...args,
      );
      assert(code !== 0);
      assertMatch(errors, expected);
    };
    await fails({}, [], /no server of devts has used it/);
    {
      await using shop = await serve(url);
      await shop.mails.add("ada");
      await fails(
        { CLUSTER_SECRET: "" },
        [],
        /have a secret. Set CLUSTER_SECRET/,
      );
      await fails({ CLUSTER_SECRET: "short" }, [], /CLUSTER_SECRET is wrong/);
      const other = encodeSecret(createSecret());
      await fails(
        { CLUSTER_SECRET: other },
        [],
        /another secret.*CLUSTER_SECRET/,
      );
      await fails({}, ["--cluster", "shpo"], /did you mean shop/);
      const both = { ...variables, CLUSTER_SECRET: `"${other},${SECRET}"` };
      assertStringIncludes((await run(both, "members")).out, shop.node.id);
    }
    await fails({}, [], /Cannot join "shop": no server runs/);
    // The only cluster that runs may not be the one that is meant.
    await using blog = await serve(url, { cluster: "a/blog" });
    await fails({}, [], /several clusters.*--cluster: a\/blog, shop/);
    const chosen = await run(variables, "members", "--cluster", "a/blog");
    assertStringIncludes(chosen.out, blog.node.id);
    await using staging = await serve(url, { schema: "staging" });
    await fails({}, [], /--schema: devts, staging/);
    const staged = await run(variables, "members", "--schema", "staging");
    assertStringIncludes(staged.out, staging.node.id);
    await sql(
      url,
      "update pg_proc set prosrc = replace(prosrc, 'constant int = ', '') where pronamespace = 'staging'::regnamespace and proname = 'call'",
    );
    await fails({}, ["--schema", "staging"], /of an earlier release/);
    await server.crash();
    await fails({}, [], /PostgreSQL .* fails: .*Check that the database runs/);
  },
);

test("without a secret, commands find the servers of this machine; with --join, CLUSTER_SECRET replaces --secret", async ({ url }) => {
  await using open = await serve(url, { hasSecret: false });
  await using closed = await serve(url, { cluster: "closed" });
  const found = await run(
    { DATABASE_URL: url },
    "members",
    "--cluster",
    "shop",
  );
  assertStringIncludes(found.out, open.node.id);
  for (const { node } of [open, closed]) {
    const { out } = await run(
      { CLUSTER_SECRET: SECRET },
      ...[
        "members",
        "--join",
        node.addresses[0] ?? "",
        "--cluster",
        node.cluster,
      ],
    );
    assertStringIncludes(out, node.id);
  }
});

test(
  "a running command reports an outage of the database, and continues after it",
  async (server, variables) => {
    await using shop = await serve(server.url);
    await using tail = commandOf(variables, ["tail", "sold"]).spawn();
    const printed = { out: "", errors: "" };
    const read = async (
      stream: ReadableStream<BufferSource>,
      name: "out" | "errors",
    ) => {
      for await (const text of stream.pipeThrough(new TextDecoderStream())) {
        printed[name] += text;
      }
    };
    const reading = Promise.all([
      read(tail.stdout, "out"),
      read(tail.stderr, "errors"),
    ]);
    const shows = (seat: string): Promise<void> =>
      eventually(async () => {
        await shop.node.emit("sold", seat);
        return printed.out.includes(seat);
      });
    await shows("first seat");
    await run(variables, "emit", "sold", "by a command");
    await eventually(() => printed.out.includes("by a command"));
    await server.crash();
    const join = ["--join", shop.node.addresses[0] ?? "", "--cluster", "shop"];
    const { errors } = await run(
      variables,
      "jobs",
      "list",
      ...join,
      "--timeout",
      "2000",
    );
    assertMatch(errors, /PostgreSQL .* fails: .*Check that the database runs/);
    await eventually(() =>
      /cannot use PostgreSQL/.test(printed.errors) &&
      shop.node.members.size === 0
    );
    await server.restart();
    await shows("second seat");
    tail.kill("SIGINT");
    await reading;
  },
);

test(
  "a command with --join says how to reach the servers on the relay",
  async ({ url }, variables) => {
    await using direct = await serve(url);
    const storage = postgres(url, { relay: true });
    await using relayed = createNode({
      cluster: "shop",
      secret: SECRET,
      storage,
      logLevel: "none",
    });
    await relayed.start();
    const join = [
      "--join",
      direct.node.addresses[0] ?? "",
      "--cluster",
      "shop",
    ];
    const { errors } = await run(
      variables,
      "request",
      relayed.id,
      "any",
      ...join,
    );
    assertMatch(errors, /set DATABASE_URL, and omit --join/);
  },
);

test(
  "a command names the router of the servers",
  async ({ url }, variables) => {
    await using _shop = await serve(url);
    const { errors } = await run(variables, "members", "--router", "map");
    assertStringIncludes(errors, "it uses another router: use --router peer");
  },
);
