import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { noticeReload } from "./reloads.ts";

const silent = { cluster: "reloads", logLevel: "none" } as const;

const VITE =
  "at async ESModulesEvaluator.runInlinedModule (/app/node_modules/vite/dist/node/module-runner.js:9:3)";

/** A call of `createNode`: by default a minute after the last one, and its node stays open. */
interface Call {
  readonly frames: readonly string[];
  readonly pause?: number;
  readonly isClosed?: boolean;
  readonly notice?: typeof noticeReload;
}

/** Returns the warnings of a process that makes these calls. */
async function warningsOf(...calls: Call[]): Promise<string[]> {
  const warnings: string[] = [];
  await using stack = new AsyncDisposableStack();
  const key = Symbol.for("@devts/devts: warned of a reload");
  stack.defer(() => void Reflect.deleteProperty(globalThis, key));
  let time = 0;
  for (const [i, call] of calls.entries()) {
    const { frames, pause = 60_000, isClosed, notice = noticeReload } = call;
    const node = stack.use(createNode({ ...silent, id: `n${i}` }));
    const { now } = performance;
    time += pause;
    performance.now = () => time;
    try {
      notice(node, (line) => warnings.push(line), frames);
    } finally {
      performance.now = now;
    }
    if (isClosed) await node.close();
  }
  return warnings;
}

Deno.test("a module that is reloaded together with devts gets a warning, also if its lines move", async () => {
  const again = await import(import.meta.resolve("./reloads.ts?again"));
  const [warning = ""] = await warningsOf(
    { frames: ["at /app/main.ts:3:14"] },
    { frames: ["at /app/main.ts:4:14"], notice: again.noticeReload, pause: 0 },
  );
  assert(warning.includes('node "n0", which is still open'));
  assert(warning.includes("globalThis.node ??= createNode"));
});

Deno.test("modules with a version in their URL get one warning in all", async () => {
  const calls = ["one", "two"].flatMap((name) =>
    [1, 2, 3].map((n) => ({ frames: [`at file:///${name}.ts?t=${n}:${n}:1`] }))
  );
  assertEquals((await warningsOf(...calls)).length, 1);
});

Deno.test("a module that Vite or Next.js reloads gets a warning", async () => {
  const stacks = [
    (line: number) => [`at eval (/app/main.ts:${line}:1)`, VITE],
    (line: number) => [`at /app/.next/dev/server/chunks/a.js:${line}:1`],
    (line: number) => [`at eval (webpack-internal:///(rsc)/./a.js:${line}:1)`],
  ];
  for (const at of stacks) {
    const warnings = await warningsOf({ frames: at(3) }, { frames: at(4) });
    assertEquals(warnings.length, 1, at(3)[0]);
  }
});

Deno.test("nodes that a program creates on purpose cause no warning", async () => {
  const frames = ["at start (file:///app/main.ts:3:14)"];
  const inVite = [...frames, VITE];
  const inVitest = [...inVite, "at /app/node_modules/vitest/dist/run.js:1:1"];
  const programs: Call[][] = [
    [{ frames }, { frames }, { frames: ["at file:///app/main.ts:9:1"] }],
    [{ frames: inVite }, { frames: inVite, pause: 10 }],
    [{ frames: inVite, isClosed: true }, { frames: inVite }],
    [{ frames: inVite }, { frames: ["at eval (/app/other.ts:3:14)", VITE] }],
    [{ frames: inVitest }, { frames: inVitest }],
  ];
  for (const calls of programs) assertEquals(await warningsOf(...calls), []);
});

Deno.test("createNode works in a program that replaces the stacks of errors", async () => {
  const { prepareStackTrace } = Error;
  Error.prepareStackTrace = (_, frames) => frames;
  try {
    await using node = createNode(silent);
    assert(node.id !== "");
  } finally {
    Error.prepareStackTrace = prepareStackTrace;
  }
});
