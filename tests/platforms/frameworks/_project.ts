/** The npm projects that the stage `frameworks` installs, and the code of the manual that the tests put there. */
import { assert, assertEquals } from "@std/assert";
import { dirname } from "node:path";
import { type Process, start } from "../../../examples/tests/_process.ts";
import { ROOT } from "../../../tools/members.ts";

const PAGE = await Deno.readTextFile(
  new URL("docs/guides/frameworks.md", ROOT),
);

/** Returns the value of a variable that the stage sets. */
export function variable(name: string): string {
  const value = Deno.env.get(name);
  assert(value, `${name} is not set: run \`DEPTH=long .ci/run frameworks\``);
  return value;
}

/** Returns the file that the manual shows, or a copy of it in which each given text is replaced. */
export function fromManual(
  file: string,
  changes: Readonly<Record<string, string>> = {},
): string {
  const code = PAGE.split(`\n// ${file}\n`)[1]?.split("```")[0];
  assert(code, `The manual does not show ${file}`);
  return Object.entries(changes).reduce((code, [from, to]) => {
    assert(code.includes(from), `${file} in the manual has no "${from}"`);
    return code.replace(from, to);
  }, code);
}

/** Returns a file of this folder. */
export function fixture(file: string): string {
  return Deno.readTextFileSync(new URL(file, import.meta.url));
}

/** The manual's module, which also mounts the features of the tests. */
export const LIB: Readonly<Record<string, string>> = {
  "lib/features.ts": fixture("features.ts"),
  "lib/cluster.ts": fromManual("lib/cluster.ts", {
    "\nconst mails": 'import { features } from "./features";\nconst mails',
    "{ mails }": "{ mails, ...features }",
  }),
};

/** Writes files by their paths in a folder. */
export function write(
  folder: string,
  files: Readonly<Record<string, string>>,
): void {
  for (const [path, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(`${folder}/${path}`), { recursive: true });
    Deno.writeTextFileSync(`${folder}/${path}`, text);
  }
}

/** Starts a script with its arguments in Node.js. */
export function startNode(
  runtime: string,
  cwd: string,
  [script, ...args]: readonly [string, ...string[]],
  env: Readonly<Record<string, string>> = {},
): Process {
  return start(script, args, { runtime, cwd, env, permissions: [] });
}

/** Asserts the exit code of a process, and returns its output. */
export async function outputOf(process: Process, code = 0): Promise<string> {
  const status = await process.status;
  const output = process.lines.join("\n");
  assertEquals(status.code, code, output);
  return output;
}
