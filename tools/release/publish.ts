/**
 * Publishes all packages to JSR, each after those that it imports. Arguments such as `--dry-run` go to `deno publish`.
 *
 * @module
 */
import { publishedMembers } from "../members.ts";

/** The last Deno that publishes by itself. Later ones download version 0.16 of the package `jsr`, which not every registry has. */
const PUBLISHER = "deno@2.9.9";

/** Runs `deno publish` in the folder of a package. */
export function publish(
  args: readonly string[],
  options: Deno.CommandOptions,
): Promise<Deno.CommandOutput> {
  return new Deno.Command("npx", {
    ...options,
    args: ["--yes", PUBLISHER, "publish", ...args],
  }).output();
}

if (import.meta.main) {
  for (const { folder: cwd } of await publishedMembers()) {
    const { code } = await publish(
      Deno.args,
      { cwd, stdin: "inherit", stdout: "inherit", stderr: "inherit" },
    );
    if (code !== 0) Deno.exit(code);
  }
}
