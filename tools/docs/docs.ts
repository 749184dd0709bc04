// deno-lint-ignore-file no-console -- writes for a person

/**
 * Builds the API reference of `@devts/devts` from its doc comments, as JSR does: `deno task docs`.
 *
 * @module
 */
import { rm } from "node:fs/promises";
import { readMember, ROOT } from "../members.ts";

const OUTPUT = ".api/";

const { name, exports } = await readMember(ROOT);
await rm(new URL(OUTPUT, ROOT), { recursive: true, force: true });
// Without `--quiet`, Deno warns of each file of `@types/node`.
const flags = ["--quiet", "--html", `--name=${name}`, `--output=${OUTPUT}`];
const { code } = await new Deno.Command(Deno.execPath(), {
  args: ["doc", ...flags, ...exports.values()],
  cwd: ROOT,
  stderr: "inherit",
}).output();
if (code === 0) console.log(`Open ${new URL(`${OUTPUT}index.html`, ROOT)}`);
Deno.exitCode = code;
