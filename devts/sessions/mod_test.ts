import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { createNode } from "@devts/devts";
import { nodeReport } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { memoryStorage } from "@devts/node/storage";
import { sessions } from "./mod.ts";

Deno.test("sessions() warns of a short time only if it is the first", async () => {
  const warnings: string[] = [];
  const warn = (line: string): void => {
    if (line.includes("3_600_000")) warnings.push(line);
  };
  const logger = { debug() {}, info() {}, warn, error() {} };
  await using node = createNode({ cluster: "test", id: "one", logger });
  const memory = () => ({
    registers: memoryRegisters(),
    storage: memoryStorage(),
  });
  const all = node.use("all", sessions(memory()));
  await all.create("ada", {}, 3_600_000);
  await all.create("bob", {}, 3_600); // what is left of the hour
  assertEquals(warnings, []);
  const short = node.use("short", sessions(memory()));
  await short.create("ada", {}, 3_600);
  assertEquals(warnings.length, 1);
});

Deno.test("messages and reports have no whole id of a session, which is a login", async () => {
  const id = "557cdee1-6f0a-4c39-9d2e-0a3b1f7c8d11";
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(line);
  const logger = { debug: log, info: log, warn: log, error: log };
  const node = createNode({ cluster: "test", id: "one", logger });
  const registers = memoryRegisters();
  const options = { registers, storage: memoryStorage() };
  const all = node.use("all", sessions(options));
  await all.create(id, { user: "ada" }, 3_600_000);
  const large = { text: "x".repeat(2 ** 25) };
  const errors = [await assertRejects(() => all.create(id, large, 3_600_000))];
  const report = JSON.stringify(nodeReport(node));
  const empty = await assertRejects(() => all.create("", {}, 3_600_000));
  assertStringIncludes(String(empty), 'Cannot use "" as the key');
  await node.close();
  errors.push(await assertRejects(() => all.get(id)));
  for (const error of errors) {
    assertStringIncludes(String(error), 'Session "557c…"');
  }
  const shown = [report, ...lines, ...errors.map(String)].join("\n");
  assertEquals(shown.includes(id.slice(0, 5)), false, shown);
});

Deno.test("change() of a session refuses the same object as before and after", async () => {
  await using node = createNode({ cluster: "test", id: "one" });
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const all = node.use("all", sessions(options));
  await all.create("ada", { n: 1 }, 3_600_000);
  const before = await all.get("ada") ?? {};
  await assertRejects(
    () => all.change("ada", before, before, 3_600_000),
    TypeError,
    "are the same object",
  );
  await all.change("ada", before, { ...before, n: 2 }, 3_600_000);
  assertEquals(await all.get("ada"), { n: 2 });
});

Deno.test("a session that is not awaited leads to a warning, also after many that are", async () => {
  const { promise, resolve } = Promise.withResolvers<string>();
  const warn = (line: string): void => {
    if (line.includes("always true")) resolve(line);
  };
  const logger = { debug() {}, info() {}, warn, error() {} };
  await using node = createNode({ cluster: "test", id: "one", logger });
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const all = node.use("all", sessions(options));
  for (let i = 0; i < 5; i++) await all.get("ada");
  const isLoggedIn = !!all.get("ada");
  assertEquals(isLoggedIn, true);
  assertStringIncludes(await promise, "sessions/mod_test.ts");
});

Deno.test("change() of a session stores all data that create() does", async () => {
  await using node = createNode({ cluster: "test", id: "one" });
  const options = { registers: memoryRegisters(), storage: memoryStorage() };
  const all = node.use("all", sessions(options));
  const dataOf = (n: number) => ({
    seen: new Date(n),
    cart: new Map([["tea", n]]),
    roles: new Set([n]),
    bytes: new Uint8Array([n]),
    id: 2n ** 60n + BigInt(n),
  });
  await all.create("ada", { ...dataOf(1), user: "ada" }, 3_600_000);
  const before = await all.get("ada") ?? {};
  const after = { ...dataOf(2), user: undefined, coupon: undefined };
  assertEquals(await all.change("ada", before, after, 3_600_000), true);
  assertEquals(await all.get("ada"), dataOf(2));
});
