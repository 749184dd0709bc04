/** The manual's recipe for Next.js, in a real build and in development. The stage `frameworks` runs this file. */
import { assert, assertEquals, assertStringIncludes, fail } from "@std/assert";
import { cp } from "node:fs/promises";
import { Postgres } from "../../devts/postgres/_server.ts";
import type { Process } from "../../examples/tests/_process.ts";
import { eventually } from "../../node/tests/_support.ts";
import { freePort } from "../../tools/runner/_ports.ts";
import {
  fromManual,
  LIB,
  outputOf,
  startNode,
  variable,
  write,
} from "./frameworks/_project.ts";

const PROJECT = variable("NEXT_PROJECT");
const NODE = variable("NEXT_NODE");
const NEXT = "node_modules/next/dist/bin/next";
const QUIET = { NEXT_TELEMETRY_DISABLED: "1" };
/** Matches the line with which a node starts. */
const STARTED = /listens on tcp:/;

const IMPORTS = `
  import { connection } from "next/server";
  import { cluster } from "../../lib/cluster";
  import { probe } from "../../lib/features";`;

const ROUTE = `${IMPORTS}
  export async function GET() {
    await connection();
    return new Response(await probe(await cluster()));
  }
  export async function POST(request: Request) {
    const { concerts, downloads } = await cluster();
    await concerts.get("monday").announceDrain();
    return new Response(await downloads.add(await request.text()));
  }
  export async function PUT(request: Request) {
    await fetch(await request.text());
    return GET();
  }
  export function DELETE() {
    Promise.reject(new Error("a rejection of a route"));
    return new Response();
  }`;

const FILES = {
  ...LIB,
  "next.config.ts": fromManual("next.config.ts", {
    "default {": 'default { output: "standalone",',
  }),
  "instrumentation.ts": fromManual("instrumentation.ts"),
  "app/mails/route.ts": fromManual("app/mails/route.ts"),
  "app/route/route.ts": ROUTE,
  "app/page/page.tsx": `${IMPORTS}
    export default async function Page() {
      await connection();
      return <p>{await probe(await cluster())}</p>;
    }`,
  "app/layout.tsx": `
    export default function Layout({ children }: { children: React.ReactNode }) {
      return <html><body>{children}</body></html>;
    }`,
};

function assertNotMatch(output: string, pattern: RegExp): void {
  assert(!pattern.test(output), `${pattern} is in the output:\n${output}`);
}

/** A server of Next.js. */
interface Server extends AsyncDisposable {
  readonly process: Process;
  /** Resolves to the body of a successful response. */
  ask(method: string, path: string, body?: string): Promise<string>;
}

/** Starts a server, and resolves once its node has started, which needs no request. */
async function serve(
  folder: string,
  command: readonly [string, ...string[]],
  env: Readonly<Record<string, string>>,
): Promise<Server> {
  const port = String(freePort());
  const process = startNode(NODE, folder, command, {
    ...QUIET,
    HOSTNAME: "127.0.0.1",
    PORT: port,
    ...env,
  });
  await process.line(STARTED).catch(() => fail(process.lines.join("\n")));
  return {
    process,
    async ask(method, path, body) {
      const response = await fetch(`http://127.0.0.1:${port}/${path}`, {
        method,
        body: body ?? null,
        headers: { connection: "close" },
      });
      const text = await response.text();
      assert(response.ok, `${text}\n${process.lines.join("\n")}`);
      return text;
    },
    async [Symbol.asyncDispose]() {
      // `next dev` passes this signal on to its child process.
      process.kill("SIGTERM");
      await process.status;
    },
  };
}

/** A web server that holds its response until it is released. */
class Hold implements AsyncDisposable {
  readonly #reached = Promise.withResolvers<void>();
  readonly #released = Promise.withResolvers<void>();
  readonly #server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async () => {
      this.#reached.resolve();
      await this.#released.promise;
      return new Response();
    },
  );
  readonly url = `http://127.0.0.1:${this.#server.addr.port}/`;
  readonly reached = this.#reached.promise;
  readonly release = this.#released.resolve;

  [Symbol.asyncDispose](): Promise<void> {
    this.release();
    return this.#server.shutdown();
  }
}

/** Asserts that a route or a page, which has a copy of the features, reaches the node and recognizes its errors. */
async function assertProbe(
  server: Server,
  path: string,
  seat: number,
  isMinified: boolean,
): Promise<void> {
  assertEquals(
    /seat=[\w =]+/.exec(await server.ask("GET", path))?.[0],
    `seat=${seat} copy=true minified=${isMinified} caught=true caughtInRun=true`,
  );
}

/** Asserts that the job of the manual runs, that one node has started, and that runs have left the listeners alone. */
async function assertGuest({ ask, process }: Server): Promise<void> {
  await ask("POST", "mails", "ada@example.com");
  await process.line(/^ada@example\.com$/);
  await ask("DELETE", "route");
  await process.line(/a rejection of a route/);
  const { lines } = process;
  assertEquals(lines.filter((line) => STARTED.test(line)).length, 1);
  const output = lines.join("\n");
  assertStringIncludes(output, "nothing awaited it: a rejection of a run");
  assertNotMatch(output, /Uninstalling filter|Error: a rejection of a run/);
  // React's development build serializes the promises that a page has awaited.
  assertNotMatch(output, /the call was not awaited/);
}

Deno.test("a standalone build of Next.js", async (t) => {
  await using database = await Postgres.start();
  const env = { DATABASE_URL: database.url };
  const manual = { ...env, NEXT_MANUAL_SIG_HANDLE: "true" };
  write(PROJECT, FILES);
  await using build = startNode(NODE, PROJECT, [NEXT, "build"], {
    ...QUIET,
    ...env,
  });
  assertNotMatch(await outputOf(build), STARTED);

  // There, the server finds only the packages that the build has traced.
  const folder = await Deno.makeTempDir();
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  await cp(`${PROJECT}/.next/standalone`, folder, {
    recursive: true,
    verbatimSymlinks: true,
  });

  await t.step("shares one node among routes and pages", async () => {
    await using server = await serve(folder, ["server.js"], manual);
    await assertProbe(server, "route", 1, true);
    await assertProbe(server, "page", 2, true);
    await assertGuest(server);
  });

  await t.step("finishes a request and a job after SIGTERM", async () => {
    await using server = await serve(folder, ["server.js"], manual);
    await using request = new Hold();
    await using job = new Hold();
    await server.ask("POST", "route", job.url);
    const answer = server.ask("PUT", "route", request.url);
    await Promise.all([request.reached, job.reached]);
    server.process.kill("SIGTERM");
    await eventually(() =>
      server.ask("OPTIONS", "route").then(() => false, () => true)
    );
    request.release();
    assertStringIncludes(await answer, "caught=true");
    await server.process.line(/^the node drains$/);
    job.release();
    const output = await outputOf(server.process);
    assertStringIncludes(output, `has downloaded ${job.url}`);
    assertNotMatch(output, /exits before/);
  });

  await t.step("names the variable if Next.js cuts a job off", async () => {
    await using server = await serve(folder, ["server.js"], env);
    await using job = new Hold();
    await server.ask("POST", "route", job.url);
    await job.reached;
    server.process.kill("SIGTERM");
    const output = await outputOf(server.process, 143);
    assertStringIncludes(output, "NEXT_MANUAL_SIG_HANDLE=true");
  });
});

Deno.test("the development server of Next.js keeps one node through reloads", async () => {
  await using database = await Postgres.start();
  write(PROJECT, FILES);
  await using server = await serve(PROJECT, [NEXT, "dev", "-H", "127.0.0.1"], {
    DATABASE_URL: database.url,
  });
  await assertProbe(server, "route", 1, false);
  await assertProbe(server, "page", 2, false);

  write(PROJECT, {
    "lib/features.ts": `${LIB["lib/features.ts"]} export const edited = true;`,
    "app/route/route.ts": `${ROUTE}
      import { edited } from "../../lib/features";
      export const PATCH = () => Response.json(edited);`,
  });
  await eventually(() =>
    server.ask("PATCH", "route").then((text) => text === "true", () => false)
  );
  await assertProbe(server, "route", 3, false);
  await assertProbe(server, "page", 4, false);
  await assertGuest(server);
});
