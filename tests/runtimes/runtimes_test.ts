/**
 * The npm package: its types, and one cluster of Deno and other runtimes, whose commands are in the
 * variable RUNTIMES: `RUNTIMES=node,bun`. `deno task npm` has to come first.
 */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import { map } from "@devts/node/state";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { TEST_CONFIG } from "../../tools/members.ts";

const PROGRAM =
  new URL("../harness/package_program.ts", import.meta.url).pathname;
const WEB_PROGRAM =
  new URL("../harness/web_program.ts", import.meta.url).pathname;
const SQLITE_PROGRAM =
  new URL("../harness/sqlite_program.ts", import.meta.url).pathname;
const runtimes = Deno.env.get("RUNTIMES")?.split(",") ?? [];

/** Starts a node in a runtime, and resolves once it has joined. */
async function start(
  runtime: string,
  args: string[],
  secret: string,
): Promise<Deno.ChildProcess> {
  const child = new Deno.Command(runtime, {
    args: [PROGRAM, ...args],
    env: { SECRET: secret },
    stdout: "piped",
  }).spawn();
  const reader = child.stdout.getReader();
  const { value } = await reader.read();
  await reader.cancel();
  assertEquals(new TextDecoder().decode(value).slice(0, 6), "tcp://");
  return child;
}

Deno.test({
  name: "nodes on Deno, Node.js and Bun form one cluster",
  ignore: runtimes.length === 0,
  async fn() {
    const folder = await Deno.makeTempDir();
    const secret = encodeSecret(createSecret());
    await using node = createNode({
      cluster: "mixed",
      id: "deno",
      secret,
      logLevel: "none",
    });
    node.on("hello", (name) => `deno greets ${name}`);
    const entries = node.use("entries", map<string>());
    const address = await node.listen("tcp://127.0.0.1:0");
    const ids = runtimes.map((_, at) => `n${at}`);
    const argsOf = (id: string) => [id, `${folder}/${id}.db`, address];
    const children = await Promise.all(
      runtimes.map((runtime, at) => start(runtime, argsOf(`n${at}`), secret)),
    );
    try {
      await node.ready({ members: ids.length, handles: ["news"] });

      for (const id of ids) await node.request(id, "meet", ids.length);

      // Each node asks each other one.
      for (const id of ids) {
        assertEquals(
          await node.request(id, "hello", "deno"),
          `${id} greets deno`,
        );
        for (const other of ["deno", ...ids]) {
          if (other === id) continue;
          assertEquals(
            await node.request(id, "ask", other),
            `${other} greets ${id}`,
          );
        }
      }
      await node.deliver("news", "all");
      for (const id of ids) {
        assertEquals(await node.request(id, "news count"), 1);
      }

      // The write of each node reaches all others.
      const all = Object.fromEntries(ids.map((id) => [id, `by ${id}`]));
      await Promise.all(ids.map((id) => node.request(id, "set", all[id])));
      await entries.sync();
      assertEquals(Object.fromEntries(entries.entries()), all);
      for (const id of ids) {
        await node.request(id, "sync");
        assertEquals(await node.request(id, "entries"), all);
      }

      // A killed node restarts with its stored entries.
      const [killed = ""] = ids;
      const gone = Promise.withResolvers<void>();
      node.onSystem("leave", () => gone.resolve());
      children[0]?.kill("SIGKILL");
      await gone.promise;
      await assertRejects(() => node.request(killed, "hello", "deno"));
      await entries.set("late", "by deno");
      children[0] = await start(runtimes[0] ?? "", argsOf(killed), secret);
      await node.ready({ members: ids.length, handles: ["entries"] });
      await node.request(killed, "sync");
      assertEquals(await node.request(killed, "entries"), {
        ...all,
        late: "by deno",
      });
    } finally {
      for (const child of children) child.kill("SIGKILL");
      await Promise.all(children.map((child) => child.status));
      await Deno.remove(folder, { recursive: true });
    }
  },
});

for (const runtime of runtimes) {
  Deno.test(`SQLite's thread in ${runtime} runs no preload of the application`, async () => {
    const folder = await Deno.makeTempDir();
    try {
      const preload = `${folder}/preload.cjs`;
      await Deno.writeTextFile(
        preload,
        'if (!require("node:worker_threads").isMainThread) throw new Error("preloaded again");',
      );
      const { stdout, stderr } = await new Deno.Command(runtime, {
        args: ["--require", preload, SQLITE_PROGRAM, `${folder}/state.db`],
        env: { NODE_OPTIONS: `--require "${preload}"` },
      }).output();
      const decoder = new TextDecoder();
      assertEquals(decoder.decode(stdout), "opened\n", decoder.decode(stderr));
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  });

  Deno.test(`after a signal, node:http of ${runtime} writes an answer to its end`, async () => {
    const length = 20_000_000;
    const child = new Deno.Command(runtime, {
      args: [WEB_PROGRAM, String(length)],
      stdout: "piped",
    }).spawn();
    const output = child.stdout.pipeThrough(new TextDecoderStream()).values();
    const port = Number((await output.next()).value);
    using connection = await Deno.connect({ hostname: "127.0.0.1", port });
    const request = "GET / HTTP/1.1\r\nhost: localhost\r\n\r\n";
    await connection.write(new TextEncoder().encode(request));
    assertEquals((await output.next()).value, "answered\n");
    child.kill("SIGTERM");
    assertEquals((await output.next()).value, "leaving\n");
    // The client reads only now, so that most of the answer is still in the program.
    let count = 0;
    const buffer = new Uint8Array(2 ** 20);
    while (count < length) {
      const read = await connection.read(buffer);
      if (read === null) break;
      count += read;
    }
    assert(count >= length, `${count} bytes arrived`);
    assertEquals((await output.next()).done, true);
    assertEquals((await child.status).code, 0);
  });
}

Deno.test({
  name: "the types of the npm package need neither `dom` nor `skipLibCheck`",
  ignore: runtimes.length === 0,
  async fn() {
    const root = new URL("../../", import.meta.url);
    const { exports } = JSON.parse(
      await Deno.readTextFile(new URL("deno.json", root)),
    );
    const imports = Object.keys(exports).map((path, at) =>
      `import * as module${at} from "@devts/devts${
        path.slice(1)
      }";\nvoid module${at};\n`
    );
    const subclass = `
      import { JobsAdapter } from "@devts/devts/adapters/bull-board";
      export class WithSchedules extends JobsAdapter {
        async createJobScheduler(_id: string): Promise<"created"> { return "created"; }
      }`;
    const folder = await Deno.makeTempDir();
    try {
      await Deno.writeTextFile(
        `${folder}/main.ts`,
        imports.join("") + subclass,
      );
      await Deno.writeTextFile(
        `${folder}/package.json`,
        JSON.stringify({ type: "module", private: true }),
      );
      await run(folder, "npm", [
        ...["install", "--ignore-scripts", "--no-audit", "--install-links"],
        ...["typescript@7", "@types/node@26", "yjs@13", "y-protocols@1"],
        "@bull-board/api@9",
        new URL("dist", root).pathname,
      ]);
      const options = [
        "--strict",
        "--noImplicitOverride",
        "--noEmit",
        "--module",
        "nodenext",
      ];
      const types = [
        "--target",
        "es2023",
        "--lib",
        "es2023",
        "--types",
        "node",
      ];
      await run(folder, "npx", ["tsc", ...options, ...types, "main.ts"]);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});

/** Runs a command to its end. Shows its output if it fails. */
async function run(cwd: string, name: string, args: string[]): Promise<void> {
  const { success, stdout, stderr } = await new Deno.Command(name, {
    args,
    cwd,
  }).output();
  const decoder = new TextDecoder();
  assertEquals(success, true, decoder.decode(stdout) + decoder.decode(stderr));
}

Deno.test({
  name: "the entries for tests and searches bundle for browsers",
  ignore: runtimes.length === 0,
  async fn() {
    for (const name of ["testing", "search"]) {
      const { success, stderr } = await new Deno.Command(Deno.execPath(), {
        args: [
          ...["run", "-A", `--config=${TEST_CONFIG}`, "npm:esbuild@0.28.2"],
          ...["--bundle", "--platform=browser", "--format=esm"],
          new URL(`../../dist/${name}.js`, import.meta.url).pathname,
        ],
        stdout: "null",
      }).output();
      assert(success, new TextDecoder().decode(stderr));
    }
  },
});
