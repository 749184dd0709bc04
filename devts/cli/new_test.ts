import { assertEquals, assertStringIncludes } from "@std/assert";
import { once } from "node:events";
import { existsSync } from "node:fs";
import type { Server } from "node:http";
import { propertiesOf } from "@devts/node/internal";
import { type Process, start } from "../../examples/tests/_process.ts";
import { eventually } from "../../node/tests/_support.ts";
import { freePort } from "../../tools/runner/_ports.ts";
import { TEST_CONFIG } from "../../tools/members.ts";
import { run } from "./_run.ts";
import { sourceOf } from "./package_source.ts";
import { LEDGER_FILES, PGLITE_FILE } from "./templates/ledger_files.ts";

const TEMPLATES = ["chat", "rooms", "jobs", "ledger"];

/** Runs a test with a new folder, and removes the folder. */
async function inFolder(
  work: (folder: string) => Promise<void>,
): Promise<void> {
  const folder = await Deno.makeTempDir();
  try {
    await work(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

Deno.test("`new` writes projects that are formatted, and whose tests pass", () =>
  inFolder(async (folder) => {
    let config: Record<string, unknown> = {};
    for (const template of TEMPLATES) {
      const path = `${folder}/${template}`;
      const { code, out, errors } = await run("new", template, path);
      assertEquals([code, errors], [0, ""]);
      assertStringIncludes(out, `cd ${path}`);
      config = JSON.parse(await Deno.readTextFile(`${path}/deno.json`));
      // Only with that flag can a node refuse the other users of its machine.
      assertStringIncludes(
        JSON.stringify(config.tasks),
        '"start":"deno run -A ',
      );
      await deno(path, "fmt", "--check");
    }

    // One configuration for all, so that the sources are checked once. No registry has this
    // checkout, so each project has a copy of it.
    await Deno.rename(`${folder}/chat/vendor`, `${folder}/vendor`);
    for (const template of TEMPLATES) {
      await Deno.remove(`${folder}/${template}/deno.json`);
      if (template === "chat") continue;
      await Deno.remove(`${folder}/${template}/vendor`, { recursive: true });
    }
    await Deno.writeTextFile(`${folder}/deno.json`, JSON.stringify(config));
    await deno(folder, "check");
    await deno(folder, "task", "test", "--no-check");

    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "jobs/cluster.ts"],
      cwd: folder,
      env: { DATABASE_URL: "", VOTERS: "", CLUSTER_JOIN: "tcp://127.0.0.1:1" },
    }).output();
    assertEquals(success, false);
    assertStringIncludes(
      new TextDecoder().decode(stderr),
      "Cannot use CLUSTER_JOIN",
    );
  }));

Deno.test("the template `ledger` has the files of the examples", async () => {
  const read = (path: string): Promise<string> =>
    Deno.readTextFile(new URL(`../../examples/${path}`, import.meta.url));
  for (const [path, text] of Object.entries(LEDGER_FILES)) {
    assertEquals(text, await read(`apps/${path}`));
  }
  assertEquals(PGLITE_FILE, await read("marketplace/db/pglite.ts"));
});

Deno.test("a new ledger keeps its data through kills and a restart, and refuses a second process", () =>
  inFolder(async (cwd) => {
    await run("new", "ledger", cwd);
    await using stack = new AsyncDisposableStack();
    const port = freePort();
    function serve(env: Record<string, string> = {}): Process {
      return stack.use(start(`file://${cwd}/main.ts`, [`${port}`], {
        permissions: ["-A", "--config", TEST_CONFIG],
        cwd,
        env: { CLUSTER_LISTEN: "tcp://127.0.0.1:0", ...env },
      }));
    }
    async function ask(
      server: Process,
      path: string,
      method = "GET",
    ): Promise<unknown> {
      await server.line(/^Keeps accounts/);
      const url = `http://127.0.0.1:${port}${path}`;
      return await (await fetch(url, { method })).json();
    }
    async function stop(server: Process, signal: Deno.Signal): Promise<void> {
      server.kill(signal);
      await server.status;
    }

    // The first start is killed while it creates the database.
    const interrupted = serve();
    await eventually(() =>
      ["pgdata.new", "pgdata"].some((name) =>
        existsSync(`${cwd}/data.db.pglite/${name}/PG_VERSION`)
      )
    );
    await stop(interrupted, "SIGKILL");

    for (const signal of ["SIGKILL", "SIGTERM"] as const) {
      const server = serve();
      await ask(server, "/ada?cents=5", "POST");
      await stop(server, signal);
    }
    const last = serve();
    assertEquals(await ask(last, "/"), [{
      account: "ada",
      received: "10",
      spent: "0",
    }]);
    await serve().line(/Error: Cannot lock "data.db.pglite"/);
    assertEquals(propertiesOf(await ask(last, "/ada")).balance, 10);
    await stop(last, "SIGKILL");

    // VOTERS selects SQLite, and so does its file from then on.
    const voter = serve({ DATA: "a.db", NODE_ID: "a", VOTERS: "a" });
    await ask(voter, "/bob?cents=7", "POST");
    await stop(voter, "SIGTERM");
    const alone = serve({ DATA: "a.db", NODE_ID: "a" });
    assertEquals(propertiesOf(await ask(alone, "/bob")).balance, 7);
  }));

Deno.test("`new` copies its package unless a registry has it", () =>
  inFolder(async (folder) => {
    const own = `${folder}/node_modules/@devts/devts`;
    await Deno.mkdir(own, { recursive: true });
    await Deno.writeTextFile(
      `${own}/package.json`,
      '{ "name": "@devts/devts" }',
    );
    for (
      const [resolved, copied] of [
        ["file:devts-devts-0.4.0.tgz", own],
        ["https://npm.example/@devts/devts/-/devts-0.4.0.tgz", null],
      ] as const
    ) {
      const packages = { "node_modules/@devts/devts": { resolved } };
      const lock = `${folder}/node_modules/.package-lock.json`;
      await Deno.writeTextFile(lock, JSON.stringify({ packages }));
      assertEquals(await sourceOf(`file://${own}/_shared/cli.js`), {
        format: "npm",
        folder: copied,
      });
    }
    assertEquals(await sourceOf("https://jsr.example/cli/mod.ts"), {
      format: "jsr",
      folder: null,
    });
  }));

/** Runs Deno in a folder, and fails if it does. */
async function deno(cwd: string, ...args: string[]): Promise<void> {
  const env = { NO_COLOR: "1" };
  const { code, stdout, stderr } = await new Deno.Command(
    Deno.execPath(),
    { args, cwd, env },
  ).output();
  const decoder = new TextDecoder();
  assertEquals(code, 0, decoder.decode(stdout) + decoder.decode(stderr));
}

Deno.test("the web server of a project goes on after a request has failed", () =>
  inFolder(async (folder) => {
    await run("new", "chat", folder);
    const { webServer } = await import(`${folder}/web.ts`);
    const server: Server = webServer(() => Promise.reject("test"));
    server.listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = propertiesOf(server.address());
    for (let i = 0; i < 2; i++) {
      const response = await fetch(`http://127.0.0.1:${port}`);
      assertEquals([response.status, await response.text()], [500, ""]);
    }
    server.closeAllConnections();
    await new Promise((closed) => server.close(closed));
  }));

Deno.test("`new` changes no folder that has files", () =>
  inFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/main.ts`, "mine");
    const { code, errors } = await run("new", "chat", folder);
    assertEquals(code, 1);
    assertStringIncludes(errors, "is not empty");
    const left = await Array.fromAsync(Deno.readDir(folder));
    assertEquals(left.map(({ name }) => name), ["main.ts"]);
  }));

Deno.test("`new` names the templates if there is none of this name", async () => {
  const { code, errors } = await run("new", "chta");
  assertEquals(code, 2);
  assertStringIncludes(errors, "did you mean chat?");
});
