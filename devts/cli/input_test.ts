/** Tests the command line with typed input and with users' stored data. */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage } from "@devts/node/storage";
import { readData } from "./values.ts";
import { natsRouter } from "@devts/routing/nats";
import { NatsServer, SERVER } from "../../routing/nats/_nats_server.ts";
import { run } from "./_run.ts";
import { UsageError } from "./arguments.ts";
import { dataOf, eventDataOf } from "../admin/typed_data.ts";

class Room extends KeyedObject {
  fill(from: number, count: number): void {
    for (let at = from; at < from + count; at++) this.store.set(`${at}`, 1);
  }
}

Deno.test("JSON with curly or stray quotes is refused, and other text stays text", () => {
  for (const read of [dataOf, eventDataOf]) {
    for (
      const text of [
        '‘{"to":"ada"}’',
        "{“to”:“ada”}",
        "‘[“a”]’",
        "'{\"to\":1}'",
        "“[1]”",
      ]
    ) {
      assertThrows(() => read(text), UsageError, "no valid JSON");
    }
    for (const text of ["hello", "“hello”", "it’s [1]"]) {
      assertEquals(read(text), text);
    }
    assertEquals(read('{"say":"“hello”"}'), { say: "“hello”" });
  }
  assertEquals(eventDataOf("[info] started"), "[info] started");
});

Deno.test("no error prints a secret that was passed in place of its file, or in the wrong place", async () => {
  const join = ["--join", "127.0.0.1:1", "--cluster", "shop"];
  for (
    const secret of [
      "Zq7-".repeat(10) + "abc",
      "9f".repeat(32),
      `${"Zq/+".repeat(10)}abc=`,
    ]
  ) {
    for (
      const args of [
        [`--secret=${secret}`],
        ["--identity", secret],
        [secret],
        [`--${secret}`],
      ]
    ) {
      const { code, out, errors } = await run("members", ...args, ...join);
      assert(
        code !== 0 && !(out + errors).includes(secret.slice(0, 20)),
        errors,
      );
    }
  }
  const path = "/run/secrets/the_secret_of_the_production_cluster";
  assertStringIncludes(
    (await run("members", "--secret", path, ...join)).errors,
    path,
  );
});

Deno.test("each key and each of 150,000 rows is one line", async () => {
  await using node = createNode({
    cluster: "shop",
    storage: memoryStorage(),
    logLevel: "none",
  });
  const rooms = node.use("rooms", objects(Room));
  await node.start({ listen: "tcp://127.0.0.1:0" });
  const join = [
    "--join",
    node.addresses[0] ?? "",
    "--cluster",
    "shop",
    "--timeout",
    "120000",
  ];
  const key = "mine\nlobby";
  for (let from = 0; from < 150_000; from += 10_000) {
    await rooms.get(key).fill(from, 10_000);
  }
  assertEquals(
    (await run("objects", "keys", "rooms", ...join)).out,
    "mine\\nlobby\n",
  );
  const { out, errors } = await run(
    "objects",
    "show",
    "rooms",
    key,
    "--count",
    "200000",
    ...join,
  );
  assertEquals(out.trim().split("\n").length, 150_001, errors);
});

Deno.test({
  name: "commands join a cluster through its NATS server",
  ignore: SERVER === undefined,
  async fn() {
    await using server = await NatsServer.start();
    const router = natsRouter({ servers: server.url, cluster: "shop" });
    await using node = createNode({
      cluster: "shop",
      router,
      storage: memoryStorage(),
      logLevel: "none",
    });
    const rooms = node.use("rooms", objects(Room));
    await node.start({ listen: "tcp://127.0.0.1:0" });
    await rooms.get("lobby").fill(0, 1);
    const keys = ["objects", "keys", "rooms", "--cluster", "shop", "--join"];
    const { out, errors } = await run(
      ...keys,
      server.url,
      "--timeout",
      "60000",
    );
    assertEquals(out, "lobby\n", errors);
    const direct = await run(
      ...keys,
      node.addresses[0] ?? "",
      "--timeout",
      "2000",
    );
    assertStringIncludes(direct.errors, "--join nats://");
  },
});

Deno.test("no error prints the password of a URL in the wrong place", async () => {
  const url = "postgres://app:hun/t@er2@127.0.0.1:0/shop";
  for (
    const args of [
      ["schema", url],
      ["members", "--cluster", "shop", "--join", url],
      ["members", "--cluster", "shop", "--join", "app:hunter2@127.0.0.1:0"],
    ]
  ) {
    const { errors } = await run(...args);
    assertStringIncludes(errors, "://app:***@127.0.0.1:0");
    assert(!/hun|er2/.test(errors), errors);
  }
});

Deno.test("JSON in a Markdown fence is refused, and other Markdown stays a string", async () => {
  const json = '{"to":"ada"}';
  const fence = "```";
  for (const parse of [dataOf, eventDataOf]) {
    for (
      const text of [
        `${fence}json\r\n${json}\r\n${fence}\n`,
        `${fence}\n[1, 2]\n${fence}`,
        `${fence}js\n${json}\n${fence}`,
        `${fence}JSON\n42\n${fence}`,
        `${fence}\n{"to":"ada",}\n${fence}`,
        `${fence}json\n{"to":`,
        `~~~ json\n${json}\n~~~`,
        `\`\`${json}\`\``,
        `json\n${json}`,
      ]
    ) {
      await assertRejects(
        () => readData(text, parse),
        UsageError,
        "remove the fence",
      );
      assertEquals(await readData(JSON.stringify(text), parse), text);
    }
    for (
      const text of [
        `${fence}sh\nls\n${fence}`,
        `${fence}\n[info] started\n${fence}`,
        `Try:\n${fence}json\n${json}\n${fence}`,
        "json is a format",
      ]
    ) assertEquals(await readData(text, parse), text);
    assertEquals(await readData(`\u200B${json}`, parse), { to: "ada" });
  }
});
