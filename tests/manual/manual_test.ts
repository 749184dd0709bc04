/** Runs the programs of the manual that need processes, as its reader does. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { relative } from "node:path";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { type Process, start } from "../../examples/tests/_support.ts";
import { freePort } from "../../tools/runner/_ports.ts";
import { ROOT, TEST_CONFIG } from "../../tools/members.ts";

const PAGES = await Promise.all(
  [
    "README",
    "docs/tutorial",
    "docs/deploy/rolling",
    "docs/deploy/shutdown",
    "docs/guides/testing",
    "docs/extending/router",
    "docs/extending/transport",
  ]
    .map(
      (page) => Deno.readTextFile(new URL(`${page}.md`, ROOT)),
    ),
);

/** Programs of the pages in a folder of their own, with free ports. */
class Programs implements AsyncDisposable {
  readonly #folder = Deno.makeTempDirSync();
  readonly #ports = new Map(
    ["8000", "8001", "8002", "8003"].map((port) => [port, freePort()]),
  );
  readonly #processes: Process[] = [];

  /** Saves the first program that a page shows after a text. */
  save(file: string, after: string, change = (code: string) => code): void {
    this.write(file, change(this.#withFreePorts(codeAfter(after))));
  }

  write(file: string, code: string): void {
    Deno.writeTextFileSync(`${this.#folder}/${file}`, code);
  }

  /** Runs a program in the folder, with these environment variables. */
  run(file: string, variables: Readonly<Record<string, string>> = {}): Process {
    const script = relative(
      fileURLToPath(new URL("examples/", ROOT)),
      `${this.#folder}/${file}`,
    );
    const process = start(script, [], {
      permissions: [`--config=${TEST_CONFIG}`, "--frozen", "-A"],
      cwd: this.#folder,
      env: variables,
    });
    this.#processes.push(process);
    return process;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const process of this.#processes) {
      await process[Symbol.asyncDispose]();
    }
    await Deno.remove(this.#folder, { recursive: true });
  }

  /** Returns the free port that stands for a port of the page. */
  port(port: string): number | undefined {
    return this.#ports.get(port);
  }

  /** Runs a file with tests, and returns its output. */
  async test(file: string): Promise<string> {
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: [
        "test",
        "-A",
        "--no-check",
        `--config=${TEST_CONFIG}`,
        "--no-lock",
        file,
      ],
      cwd: this.#folder,
      env: { NO_COLOR: "1" },
    }).output();
    return new TextDecoder().decode(stdout);
  }

  #withFreePorts(text: string): string {
    return text.replaceAll(
      /\b800[0-3]\b/g,
      (port) => `${this.#ports.get(port)}`,
    );
  }
}

/** Returns the first program that a page shows after a text. */
function codeAfter(text: string): string {
  const page = PAGES.find((page) => page.includes(text));
  assert(page !== undefined, `No page has "${text}"`);
  const [, code] =
    /^```ts[ a-z]*\n(.*?)^```/ms.exec(page.slice(page.indexOf(text))) ??
      [];
  assert(code !== undefined, `The page has no program after "${text}"`);
  return code;
}

/** Returns the answer of a web server, once it listens. */
async function answerOf(url: string): Promise<string> {
  for (;;) {
    try {
      const headers = { connection: "close" };
      return await (await fetch(url, { headers })).text();
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}

/** Starts the shop of the tutorial on a port of the page. */
async function openShop(
  programs: Programs,
  port: string,
  database = "",
): Promise<Process> {
  const PORT = `${programs.port(port)}`;
  const shop = programs.run("server.ts", { PORT, DATABASE_URL: database });
  await shop.line(/^open on port/);
  return shop;
}

async function buy(programs: Programs, port: string): Promise<string> {
  const url = `http://127.0.0.1:${programs.port(port)}/friday`;
  const headers = { connection: "close" };
  return await (await fetch(url, { method: "POST", headers })).text();
}

Deno.test("README: each start sells the next seat, and sends the mail that the last one has left", async () => {
  await using programs = new Programs();
  programs.save("shop.ts", "Save it as `shop.ts`:");
  const small = programs.run("shop.ts");
  await small.line(/^seat 1$/);
  small.kill("SIGINT");
  assertEquals((await small.status).code, 0);
  const more = codeAfter("the end of `shop.ts`:").replace("3_000", "6_000");
  programs.save("shop.ts", "Save it as `shop.ts`:", (code) => code + more);
  const first = programs.run("shop.ts");
  await first.line(/^seat 2$/);
  await first.line(/^Seat 1 is sold$/);
  first.kill("SIGINT");
  assertEquals((await first.status).code, 0);
  const second = programs.run("shop.ts");
  await second.line(/^Seat 2 is sold$/);
  await second.line(/^How was seat 1, Ada\?$/);
  await second.line(/^How was seat 2, Ada\?$/);
});

Deno.test("tutorial: the shop on a laptop keeps its seats across a restart", async () => {
  await using programs = new Programs();
  programs.save("server.ts", "`server.ts`:");
  for (const seat of [1, 2]) {
    const shop = await openShop(programs, "8000");
    assertEquals(await buy(programs, "8000"), `seat ${seat}\n`);
    await shop.line(new RegExp(`^mail: You have seat ${seat} for friday$`));
    shop.kill("SIGINT");
    assertEquals((await shop.status).code, 0);
  }
});

Deno.test({
  name:
    "tutorial: three shops on PostgreSQL sell no seat twice while they are killed",
  ignore: POSTGRES_BIN === undefined,
  fn: async () => {
    await using database = await Postgres.start();
    await using programs = new Programs();
    programs.save("server.ts", "`server.ts`:");
    const ports = ["8001", "8002", "8003"];
    const shops = await Promise.all(
      ports.map((port) => openShop(programs, port, database.url)),
    );
    for (const [index, port] of ports.entries()) {
      assertEquals(await buy(programs, port), `seat ${index + 1}\n`);
      shops[index]?.kill("SIGKILL");
    }
  },
});

Deno.test({
  name: "shutdown: a node that gets SIGTERM leaves the cluster",
  ignore: Deno.build.os === "windows",
  fn: async () => {
    await using programs = new Programs();
    programs.save("stop.ts", "# Graceful shutdown");
    const node = programs.run("stop.ts");
    await node.line(/listens on/);
    node.kill("SIGTERM");
    const { code, signal } = await node.status;
    assertEquals({ code, signal }, { code: 0, signal: null });
  },
});

Deno.test({
  name: "shutdown: a web server answers until its node has left the cluster",
  ignore: Deno.build.os === "windows",
  fn: async () => {
    await using programs = new Programs();
    programs.save(
      "web.ts",
      "## Behind a load balancer",
      (code) => code.replace("5_000", "100"),
    );
    const node = programs.run("web.ts");
    await node.line(/listens on/);
    const url = `http://127.0.0.1:${programs.port("8000")}/`;
    assertEquals(await answerOf(url), "12 in stock");
    node.kill("SIGTERM");
    const { code, signal } = await node.status;
    assertEquals({ code, signal }, { code: 0, signal: null });
  },
});

Deno.test({
  name: "rolling deploy: the new server works after the old one has stopped",
  ignore: POSTGRES_BIN === undefined || Deno.build.os === "windows",
  fn: async () => {
    await using database = await Postgres.start();
    await using programs = new Programs();
    programs.save("deploy.ts", "## Prepare the server");
    const open = async (port: string) => {
      const PORT = `${programs.port(port)}`;
      const url = `http://127.0.0.1:${PORT}`;
      const server = programs.run("deploy.ts", {
        PORT,
        DATABASE_URL: database.url,
      });
      assertEquals(await answerOf(`${url}/ready`), "ready");
      return { server, url };
    };
    const old = await open("8001");
    assertEquals(await answerOf(old.url), "added");
    await old.server.line(/^mail to ada$/);
    const next = await open("8002");
    old.server.kill("SIGTERM");
    assertEquals((await old.server.status).code, 0);
    assertEquals(await answerOf(next.url), "added");
    await next.server.line(/^mail to ada$/);
  },
});

Deno.test("testing: the tests of a test runner pass", async () => {
  await using programs = new Programs();
  programs.save("price_test.ts", "Vitest and Jest:");
  assertMatch(await programs.test("price_test.ts"), /1 passed/);
});

for (const layer of ["mesh_router", "unix"]) {
  Deno.test({
    name: `extending: ${layer}.ts passes its whole conformance suite`,
    ignore: Deno.build.os === "windows",
    fn: async () => {
      await using programs = new Programs();
      programs.save(`${layer}.ts`, `\`${layer}.ts\`:`);
      programs.save(`${layer}_test.ts`, `\`${layer}_test.ts\`, and run`);
      assertMatch(
        await programs.test(`${layer}_test.ts`),
        /^ok \| \d\d passed \| 0 failed \(/m,
      );
    },
  });
}
