/** A project with the built npm package, for tests in Node.js and Bun. */
import { cp } from "node:fs/promises";
import { ROOT } from "../../tools/members.ts";

/** Creates a folder in which programs find devts, and the packages of `tools/npm`. */
export async function npmProject(): Promise<
  { path: string } & AsyncDisposable
> {
  const path = await Deno.makeTempDir({
    dir: new URL("tools/npm/", ROOT).pathname,
  });
  await cp(new URL("dist", ROOT), `${path}/node_modules/@devts/devts`, {
    recursive: true,
  });
  return {
    path,
    [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }),
  };
}
