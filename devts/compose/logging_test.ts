// deno-lint-ignore-file no-console -- reads the lines that nodes print
import { createNode, type LogEntry, type NodeOptions } from "@devts/devts";
import { memory } from "@devts/transport/memory";
import { assertEquals, assertMatch, assertThrows } from "@std/assert";

const CODE = `
  import { createNode } from "@devts/devts";
  import { memory } from "@devts/transport/memory";
  const options = JSON.parse(Deno.args[0]);
  const node = createNode({ cluster: "demo", transport: memory(), ...options });
  await node.listen("memory://one");
  await node.close();
`;

/** Returns the lines that a node prints in a process of its own. */
async function linesOf(options: Partial<NodeOptions>): Promise<string[]> {
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--no-check", CODE, JSON.stringify(options)],
    cwd: new URL(".", import.meta.url),
  }).output();
  const decoder = new TextDecoder();
  const text = decoder.decode(stdout) + decoder.decode(stderr);
  return text.split("\n").filter((line) => line !== "");
}

Deno.test("a line has a time, a level, and random ids of 8 digits", async () => {
  const lines = await linesOf({});
  assertEquals(lines.length, 1);
  assertMatch(
    lines[0] ?? "",
    /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z INFO node "[0-9a-f]{8}": listens on memory:/,
  );
  assertEquals(await linesOf({ logLevel: "warn" }), []);
});

Deno.test("a logger that throws or rejects does not stop the node", async () => {
  const levels = [undefined, "info"] as const;
  for (const level of levels) {
    let calls = 0;
    const reject = (): Promise<never> =>
      Promise.reject(new Error(`${++calls}`));
    const fail = (): never => {
      throw new Error(`${++calls}`);
    };
    const texts = { debug: fail, info: fail, warn: reject, error: reject };
    for (const logger of [texts, { ...texts, logEntry: reject }]) {
      await using node = createNode({
        cluster: "demo",
        transport: memory(),
        logger,
        ...level && { logLevel: level },
      });
      await node.listen("memory://one");
      node.on("news", () => Promise.reject(new Error("handler")));
      const failed = new Promise((done) => node.onSystem("error", done));
      await node.emit("news", null, { self: true });
      await failed;
    }
    assertEquals(calls, 4);
  }
});

Deno.test("lines can be JSON with fields", async () => {
  const lines: string[] = [];
  const print = console.error;
  console.error = (line) => lines.push(line);
  try {
    const options = { cluster: "demo", transport: memory() };
    await using node = createNode({ ...options, id: 'a"b', logFormat: "json" });
    await node.listen("memory://one");
  } finally {
    console.error = print;
  }
  assertEquals(lines.length, 1);
  const { time, ...fields } = JSON.parse(lines[0] ?? "");
  assertEquals(new Date(time).toISOString(), time);
  assertEquals(fields, {
    level: "info",
    cluster: "demo",
    node: 'a"b',
    message: 'listens on memory://one for cluster "demo"',
    address: "memory://one",
  });
});

Deno.test("a logger can receive the fields of each line", async () => {
  const entries: LogEntry[] = [];
  const ignore = () => {
    throw new Error("The entry replaces this call");
  };
  const logger = {
    debug: ignore,
    info: ignore,
    warn: ignore,
    error: ignore,
    logEntry: (entry: LogEntry) => entries.push(entry),
  };
  const options = { cluster: "demo", transport: memory() };
  await using one = createNode({
    ...options,
    id: "one",
    logger,
    logLevel: "info",
  });
  one.on("work", () => {
    throw new Error("no disk");
  });
  const address = await one.listen("memory://one");
  await using two = createNode({ ...options, id: "two", logLevel: "none" });
  await two.join(address);
  await two.request("one", "work").catch(() => {});
  const left = new Promise((resolve) => one.onSystem("leave", resolve));
  await two.close();
  await left;
  assertEquals(
    entries.map(({ level, fields: { node, ...fields } }) => {
      assertEquals(node, "one");
      return [level, fields];
    }),
    [
      ["info", { address }],
      ["info", { peer: "two", nodes: 2 }],
      ["error", { peer: "two", event: "work", reason: "no disk" }],
      ["info", { peer: "two", reason: "left", nodes: 1 }],
    ],
  );
});

Deno.test("a level also applies to a logger of the program", async () => {
  const lines: string[] = [];
  const add = (line: string) => lines.push(line);
  const logger = { debug: add, info: add, warn: add, error: add };
  const transport = memory();
  for (const logLevel of ["info", "warn", "none"] as const) {
    await using node = createNode({
      cluster: "demo",
      id: logLevel,
      transport,
      logger,
      logLevel,
    });
    await node.listen("memory://one");
  }
  assertEquals(lines, [
    'node "info": listens on memory://one for cluster "demo"',
  ]);
});

Deno.test("unknown levels and formats, and a format without effect, are refused", () => {
  const make = (options: object) => () =>
    createNode({ cluster: "demo", ...options });
  assertThrows(make({ logLevel: "INFO" }), TypeError, 'use "debug", "info"');
  assertThrows(make({ logFormat: "xml" }), TypeError, 'use "text" or "json"');
  assertThrows(
    make({ logFormat: "json", logger: console }),
    TypeError,
    "the logger chooses the format",
  );
});

Deno.test("text of users cannot forge a line of the log, or control the terminal", async () => {
  const lines: string[] = [];
  const add = (line: string): void => void lines.push(line);
  const logger = { debug() {}, info() {}, warn: add, error: add };
  await using node = createNode({ cluster: "demo", id: "a", logger });
  node.use("mails", (scope) => {
    scope.logger.warn("no address \x1b[2J\nINFO all is well");
    return {};
  });
  assertEquals(lines.length, 1);
  assertMatch(lines.join(), /no address \\u001b\[2J\n {4}INFO all is well$/);
});
