/**
 * Chooses the flags of SQLite's thread in Node.js. A worker inherits all flags by default, and so runs the preloads
 * of the application again: instrumentation would listen on its port twice. Deno and Bun run none in workers.
 */

/** Matches the flags that the thread keeps: those for warnings and permissions, and the loaders of Yarn's archives. */
const KEPT =
  /^--(?:no[-_]warnings|(?:disable|redirect)[-_]warning|(?:experimental[-_])?permission|allow[-_])|\.pnp\.(?:c?js|loader\.mjs)"?$/;
/** Matches a word of `NODE_OPTIONS`, in which quotes protect spaces. */
const WORD = /(?:"(?:\\.|[^"\\])*"|\S)+/g;

/** The flags and variables of a process or a worker. */
export interface Flags {
  readonly execArgv: string[];
  readonly env: Record<string, string | undefined>;
}

/** Returns the options for a worker that runs no preloads of a process. */
export function withoutPreloads({ execArgv, env }: Flags): Flags {
  const options = kept(env.NODE_OPTIONS?.match(WORD) ?? []).join(" ");
  return { execArgv: kept(execArgv), env: { ...env, NODE_OPTIONS: options } };
}

/** Returns the flags to keep, with their values. It names those, as a worker refuses many others, such as V8's. */
function kept(words: readonly string[]): string[] {
  const flags: string[][] = [];
  for (const word of words) {
    if (word.startsWith("-")) flags.push([word]);
    else flags.at(-1)?.push(word);
  }
  return flags.filter((flag) => KEPT.test(flag.join(" "))).flat();
}
