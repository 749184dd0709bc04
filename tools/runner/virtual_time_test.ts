import { assertEquals, assertMatch } from "@std/assert";

const SOURCE = `
  Deno.test("pause", () => new Promise((resolve) => setTimeout(resolve, 5)));
  Deno.test("turn", () => new Promise((resolve) => setTimeout(resolve, 0)));
  Deno.test("id", () => console.log("id:", crypto.randomUUID()));
  Deno.test("same id", () => console.log("id:", crypto.randomUUID()));
`;

Deno.test("only a simulation has seeded UUIDs, and fails with a real timer", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const files = [`${folder}/rules_test.js`, `${folder}/other_test.js`];
  for (const file of files) await Deno.writeTextFile(file, SOURCE);
  const preload = import.meta.resolve("./_virtual_time.ts");
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", "--no-check", "--preload", preload, ...files],
    env: { NO_COLOR: "1" },
  }).output();
  const report = new TextDecoder().decode(stdout);
  assertMatch(report, /pause => \S+rules_test\.js:2:.*\n.*real timer of 5 ms/);
  assertMatch(report, /7 passed \| 1 failed/);
  assertEquals(new Set(report.match(/^id: .*/gm)).size, 3);
});
