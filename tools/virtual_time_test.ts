import { assertMatch } from "@std/assert";

const SOURCE = `
  Deno.test("pause", () => new Promise((resolve) => setTimeout(resolve, 5)));
  Deno.test("turn", () => new Promise((resolve) => setTimeout(resolve, 0)));
`;

Deno.test("a real timer fails a simulation, and no other test", async () => {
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
  assertMatch(report, /3 passed \| 1 failed/);
});
