import {
  assert,
  assertEquals,
  assertMatch,
  assertStringIncludes,
} from "@std/assert";
import { createNode } from "@devts/devts";
import { silent } from "./_support.ts";
import { start } from "./_process.ts";

const PROGRAMS = [
  "events/chat.ts",
  "demo/demo.ts",
  "events/history.ts",
  "stores/kv.ts",
  "layers/own_router.ts",
  "layers/own_transport.ts",
  "events/combined.ts",
  "layers/own_codec.ts",
  "integrations/resumable_stream.ts",
  "integrations/socket_io.ts",
  "events/value_node.ts",
  "events/value_writer.ts",
  "events/web.ts",
];

for (const script of PROGRAMS) {
  Deno.test(`${script} shows its help`, async () => {
    await using process = start(script, ["--help"]);
    assertEquals((await process.status).code, 0);
    const [usage = ""] = process.lines;
    assertStringIncludes(usage, `examples/${script}`);
    const text = await Deno.readTextFile(
      new URL(`../${script}`, import.meta.url),
    );
    const named = text.split("*/", 1)[0]?.match(/--allow-[a-z]+=\S+/g) ?? [];
    for (const permission of named) assertStringIncludes(usage, permission);
  });

  Deno.test(`${script} exits with status 2 if an option is unknown`, async () => {
    await using process = start(script, ["--nope"]);
    assertEquals((await process.status).code, 2);
    assertEquals(process.lines[0], "error: There is no option --nope");
  });
}

for (
  const script of [
    "events/chat.ts",
    "events/history.ts",
    "stores/kv.ts",
    "events/value_node.ts",
    "events/value_writer.ts",
    "events/web.ts",
  ]
) {
  Deno.test(`${script} exits with status 2 if the cluster port is invalid`, async () => {
    await using process = start(script, ["79x46"]);
    assertEquals((await process.status).code, 2);
    assertMatch(
      process.lines[0] ?? "",
      /^error: The cluster port is a number .* not "79x46"$/,
    );
  });

  Deno.test(`${script} joins at the cluster port, and leaves when interrupted`, async () => {
    await using node = createNode({ cluster: "example", logger: silent });
    const address = await node.listen("tcp://127.0.0.1:0");
    const { promise: joined, resolve: join } = Promise.withResolvers<string>();
    const { promise: left, resolve: leave } = Promise.withResolvers<string>();
    node.onSystem("join", ({ id }) => join(id));
    node.onSystem("leave", ({ reason }) => leave(reason));

    await using process = start(script, [
      address.split(":").at(-1) ?? "",
      "--id",
      "late",
    ]);
    assertEquals(await joined, "late");
    await process.line(/cluster port \d+/);
    process.kill("SIGTERM");
    assertEquals(await left, "left");
    const { success } = await process.status;
    assert(success, process.lines.join("\n"));
  });
}

Deno.test("interrupted() ignores a repeated signal, so that the node can leave the cluster", async () => {
  await using node = createNode({ cluster: "example", logger: silent });
  const address = await node.listen("tcp://127.0.0.1:0");
  const { promise: left, resolve: leave } = Promise.withResolvers<string>();
  node.onSystem("leave", ({ reason }) => leave(reason));
  await using process = start("events/value_node.ts", [address]);
  await node.ready({ members: 1 });
  await process.line(/cluster port \d+/);
  process.kill("SIGINT");
  process.kill("SIGTERM");
  assertEquals(await left, "left");
  assertEquals((await process.status).code, 0);
});

Deno.test("run() exits with status 1 and the reason if a program fails", async () => {
  await using other = createNode({ cluster: "other", logger: silent });
  const address = await other.listen("tcp://127.0.0.1:0");
  await using process = start("events/chat.ts", [address]);
  assertEquals((await process.status).code, 1);
  assertMatch(process.lines.at(-1) ?? "", /^error: Cannot join /);
});
