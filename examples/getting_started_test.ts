/** Runs the programs of the guide that need processes, as its reader does. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { relative } from "node:path";
import { type Process, start } from "./lib/process.ts";

const ROOT = new URL("../", import.meta.url);
const PAGES = await Promise.all(
  ["README", "docs/tutorial", "docs/guides/delivery", "docs/guides/testing"]
    .map(
      (page) => Deno.readTextFile(new URL(`${page}.md`, ROOT)),
    ),
);
const NET = "--allow-net=127.0.0.1";

/** Programs of the pages in a folder of their own, with free ports. */
class Programs implements AsyncDisposable {
  readonly #folder = Deno.makeTempDirSync();
  readonly #ports = new Map(
    ["7001", "7002", "7003", "8000"].map((port) => [port, freePort()]),
  );
  readonly #processes: Process[] = [];

  /** Saves the first program that a page shows after a text. */
  save(file: string, after: string, change = (code: string) => code): void {
    Deno.writeTextFileSync(
      `${this.#folder}/${file}`,
      change(this.#withFreePorts(codeAfter(after))),
    );
  }

  /** Saves another file, which only its owner may read. Returns its path. */
  saveSecret(text: string): string {
    const path = `${this.#folder}/secret`;
    Deno.writeTextFileSync(path, text, { mode: 0o600 });
    return path;
  }

  /** Runs a program with the arguments and permissions of the page. */
  run(file: string, args: string, ...permissions: string[]): Process {
    const script = relative(
      fileURLToPath(new URL("./", import.meta.url)),
      `${this.#folder}/${file}`,
    );
    const config = fileURLToPath(new URL("deno.json", ROOT));
    const process = start(
      script,
      this.#withFreePorts(args).split(" ").filter(Boolean),
      { permissions: [`--config=${config}`, "--no-lock", NET, ...permissions] },
    );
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
    const config = fileURLToPath(new URL("deno.json", ROOT));
    const { stdout } = await new Deno.Command(Deno.execPath(), {
      args: ["test", "--no-check", `--config=${config}`, "--no-lock", file],
      cwd: this.#folder,
      env: { NO_COLOR: "1" },
    }).output();
    return new TextDecoder().decode(stdout);
  }

  #withFreePorts(text: string): string {
    return text.replaceAll(
      /\b(?:700[123]|8000)\b/g,
      (port) => `${this.#ports.get(port)}`,
    );
  }
}

/** Returns a free port, outside the range that systems use for outgoing connections. */
function freePort(): number {
  for (;;) {
    const port = 10_000 + Math.floor(20_000 * Math.random());
    try {
      Deno.listen({ hostname: "127.0.0.1", port }).close();
      return port;
    } catch (error) {
      if (!(error instanceof Deno.errors.AddrInUse)) throw error;
    }
  }
}

/** Returns the first program that a page shows after a text. */
function codeAfter(text: string): string {
  const page = PAGES.find((page) => page.includes(text));
  assert(page !== undefined, `No page has "${text}"`);
  const [, code] =
    /^```ts ignore\n(.*?)^```/ms.exec(page.slice(page.indexOf(text))) ?? [];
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

/** Lets two nodes of the chat greet each other. */
async function greet(ada: Process, bob: Process): Promise<void> {
  await ada.line(/"bob" joined/);
  await bob.line(/"ada" joined/);
  await ada.type("hello");
  await bob.line(/^ada: hello$/);
  await bob.type("hi");
  await ada.line(/^bob: hi$/);
}

Deno.test("README: three processes share data, news and jobs", async () => {
  await using programs = new Programs();
  // With its log, to start the last one after the others know each other.
  programs.save(
    "shop.ts",
    "`shop.ts`:",
    (code) => code.replace('"warn"', '"info"'),
  );
  const first = ["7001", "7002"].map((port) => programs.run("shop.ts", port));
  for (const process of first) await process.line(/ joined \(2 nodes\)$/);
  const all = [...first, programs.run("shop.ts", "7003")];
  for (const process of all) {
    await process.line(/^tea costs 3$/);
    await process.line(/^news: we are open$/);
    await process.line(/^packs (?:tea|milk|bread)$/);
  }
});

Deno.test("getting started: a chat", async () => {
  await using programs = new Programs();
  programs.save("chat.ts", "`chat.ts`:");
  const ada = programs.run("chat.ts", "ada 7001");
  const bob = programs.run("chat.ts", "bob 7002");
  await greet(ada, bob);
  await bob.endInput();
  await ada.line(/"bob" is gone: left/);
});

Deno.test("getting started: another worker continues after one is killed", async () => {
  await using programs = new Programs();
  programs.save("worker.ts", "`worker.ts`:");
  programs.save("jobs.ts", "`jobs.ts`:");
  const workers = [0, 1].map(() => programs.run("worker.ts", ""));
  const jobs = programs.run("jobs.ts", "");
  await Promise.all(workers.map((worker) => worker.line(/^starts job/)));
  workers[0]?.kill("SIGKILL");
  await workers[0]?.status;
  await jobs.line(/^job \d+ is done/, { since: jobs.lines.length });
});

Deno.test("getting started: a node gets the state that was set before it started", async () => {
  await using programs = new Programs();
  programs.save("notes.ts", "`notes.ts`:");
  const first = programs.run("notes.ts", "7001 colour blue");
  await first.line(/^colour: blue$/);
  await programs.run("notes.ts", "7002").line(/^colour: blue$/);
});

Deno.test("getting started: the chat with a secret", async () => {
  await using programs = new Programs();
  const secret = programs.saveSecret(
    "izYew5cb-NqVYh9QhMrqgwQgMkumC-XyQoxm_Dlaltw",
  );
  const lines = codeAfter("replace the line").replace(
    '"secret"',
    JSON.stringify(secret),
  );
  programs.save("chat.ts", "`chat.ts`:", (code) => {
    const changed = code.replace(/^const node = .*$/m, lines);
    assert(changed !== code, "The chat has no line that creates the node");
    return changed;
  });
  const allowed = `--allow-read=${secret}`;
  await greet(
    programs.run("chat.ts", "ada 7001", allowed),
    programs.run("chat.ts", "bob 7002", allowed),
  );
});

Deno.test({
  name: "delivery: a node that gets SIGTERM leaves the cluster",
  ignore: Deno.build.os === "windows",
  fn: async () => {
    await using programs = new Programs();
    programs.save("stop.ts", "## Stop a node");
    const node = programs.run("stop.ts", "");
    await node.line(/listens on/);
    node.kill("SIGTERM");
    const { code, signal } = await node.status;
    assertEquals({ code, signal }, { code: 0, signal: null });
  },
});

Deno.test({
  name: "delivery: a web server answers until its node has left the cluster",
  ignore: Deno.build.os === "windows",
  fn: async () => {
    await using programs = new Programs();
    programs.save(
      "web.ts",
      "### Beside a web server",
      (code) => code.replace("5_000", "100"),
    );
    const node = programs.run("web.ts", "");
    await node.line(/listens on/);
    const url = `http://127.0.0.1:${programs.port("8000")}/`;
    assertEquals(await answerOf(url), "12 in stock");
    node.kill("SIGTERM");
    const { code, signal } = await node.status;
    assertEquals({ code, signal }, { code: 0, signal: null });
  },
});

Deno.test("testing: the tests of a test runner pass", async () => {
  await using programs = new Programs();
  programs.save("price_test.ts", "### Test runners");
  assertMatch(await programs.test("price_test.ts"), /1 passed/);
});
