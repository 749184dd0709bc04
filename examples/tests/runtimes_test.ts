/**
 * Examples that users copy run unchanged in other runtimes, whose commands are in the variable
 * RUNTIMES: `RUNTIMES=node,bun`. `deno task npm` has to come first.
 */
import { assertEquals } from "@std/assert";
import { cp } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { type Process, start } from "./_process.ts";

const runtimes = Deno.env.get("RUNTIMES")?.split(",") ?? [];
/** The examples that import only devts and Hono. The others use its subpaths in the same way. */
const PORTABLE = [
  ...[
    "events/chat.ts",
    "events/combined.ts",
    "events/history.ts",
    "stores/kv.ts",
    "stores/leader.ts",
    "layers/nats.ts",
  ],
  ...[
    "stores/nightly_report.ts",
    "layers/own_plugin.ts",
    "layers/own_router.ts",
    "stores/tickets.ts",
  ],
  ...[
    "stores/topic_store.ts",
    "events/transfer.ts",
    "events/value_node.ts",
    "events/value_writer.ts",
    "events/web.ts",
  ],
];

/** Makes a project as users do, with copies of the examples. */
async function project(): Promise<string> {
  const folder = await Deno.makeTempDir({ prefix: "devts_examples_" });
  await Deno.writeTextFile(`${folder}/package.json`, '{ "type": "module" }');
  const { code, stderr } = await new Deno.Command("npm", {
    args: [
      ...["install", "--ignore-scripts", "--no-audit", "--install-links"],
      ...[
        fileURLToPath(import.meta.resolve("../../dist")),
        "hono@5",
        "@hono/node-server@2",
      ],
    ],
    cwd: folder,
  }).output();
  assertEquals(code, 0, new TextDecoder().decode(stderr));
  const examples = new URL("..", import.meta.url);
  for (const path of ["events", "layers", "lib", "stores"]) {
    await cp(new URL(path, examples), `${folder}/${path}`, { recursive: true });
  }
  return folder;
}

Deno.test({
  name: "examples run unchanged in other runtimes, in one cluster with Deno",
  ignore: runtimes.length === 0,
  async fn(test) {
    const cwd = await project();
    try {
      for (const runtime of runtimes) {
        const run = (script: string, ...args: string[]): Process =>
          start(script, args, { runtime, cwd });
        await test.step(`${runtime}: each shows its help`, async () => {
          for (const script of PORTABLE) {
            await using process = run(script, "--help");
            const { code } = await process.status;
            assertEquals(code, 0, process.lines.join("\n"));
          }
        });
        await test.step(`${runtime}: chat.ts`, async () => {
          await using ada = run("events/chat.ts", "--name", "Ada");
          const [, port = ""] = await ada.line(/cluster port (\d+)/);
          await using bob = start("events/chat.ts", [port, "--name", "Bob"]);
          await ada.line(/^\* Bob is here$/);
          await ada.type("hello");
          await bob.line(/^Ada: hello$/);
          await ada.endInput();
          assertEquals((await ada.status).code, 0);
        });
        await test.step(`${runtime}: web.ts`, async () => {
          await using web = run("events/web.ts");
          const [, port] = await web.line(/host port (\d+)/);
          const url = `http://127.0.0.1:${port}`;
          await (await fetch(`${url}/set/colour/blue`)).text();
          const store = await (await fetch(`${url}/store`)).json();
          assertEquals(store, { colour: "blue" });
          web.kill("SIGTERM");
          assertEquals((await web.status).code, 0);
        });
        await test.step(`${runtime}: transfer.ts`, async () => {
          await Deno.mkdir(`${cwd}/downloads`, { recursive: true });
          await using receiver = run("events/transfer.ts", "--to", "downloads");
          const [, port = ""] = await receiver.line(/cluster port (\d+)/);
          await using sender = run(
            "events/transfer.ts",
            port,
            "--file",
            "events/web.ts",
          );
          await sender.line(/^sent events\/web.ts/);
          assertEquals((await sender.status).code, 0);
          assertEquals(
            await Deno.readTextFile(`${cwd}/downloads/web.ts`),
            await Deno.readTextFile(`${cwd}/events/web.ts`),
          );
        });
      }
    } finally {
      await Deno.remove(cwd, { recursive: true });
    }
  },
});
