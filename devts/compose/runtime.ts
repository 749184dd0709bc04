/** Refuses a runtime that lacks features which devts uses. */
import process from "node:process";

type Texts = Readonly<Record<string, string | undefined>>;

/** @throws {TypeError} If the runtime is too old. Otherwise a server would start, and fail at some later call. */
export function checkRuntime(): void {
  if ("getOrInsert" in Map.prototype) return;
  throw new TypeError(
    `Cannot create a node: ${tooOld()}; use Node.js 26, Deno 2.9, Bun 1.5, or a later version`,
  );
}

/** Returns the message about a runtime that is too old for nodes. Without `--bun`, `bun x` starts Node.js. */
export function tooOld(
  { deno, bun, node }: Texts = process.versions,
  readEnv: () => Texts = () => process.env,
): string {
  if (deno !== undefined) return `Deno ${deno} is too old`;
  if (bun !== undefined) return `Bun ${bun} is too old`;
  const hint = readEnv().npm_lifecycle_event === "bunx"
    ? ", which `bun x` starts, is too old: write `bun --bun x devts` to use Bun"
    : " is too old";
  return `Node.js ${node}${hint}`;
}
