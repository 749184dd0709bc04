/** Lets test files share an isolate. Alone, each loads and warms up devts again, which often costs more than its tests. */

/** Matches code that needs an isolate of its own: hooks, which would apply to the whole group, and global state. */
const ALONE = /\bDeno\.test\.|\bglobalThis\b/;
/** Files that leave a timer running on purpose. The sanitizer would blame the tests of the next file. */
const LEAVES_TIMERS = ["devts/gateway/watches/watches_test.ts"];
/** Matches the line that starts a module, if `deno test` runs one at a time. */
const START = /^running \d+ tests? from (\S+)/;
/** Matches a line about a test: its group if modules run in parallel, its file, and the rest. */
const TEST = /^(?:(\S*\/group_\d+\.js) => )?(\.\/\S+)( => .*)/;
/** Matches the report of an uncaught error, which names only the group. */
const UNCAUGHT = /^\S*\/group_\d+\.js(?= \(uncaught error\))/;

/**
 * Writes modules into a folder that each import a group of test files. Returns the paths that `deno test` runs
 * instead of the files.
 *
 * @param files Paths from `root`.
 * @param size Number of files in a group. Neighbours share one, as they run the same code.
 */
export async function writeGroups(
  root: URL,
  files: readonly string[],
  folder: string,
  size: number,
): Promise<string[]> {
  const shared: string[] = [];
  const alone: string[] = [];
  for (const file of files) {
    const text = await Deno.readTextFile(new URL(file, root));
    (ALONE.test(text) || LEAVES_TIMERS.includes(file) ? alone : shared).push(
      file,
    );
  }
  const quote = JSON.stringify;
  const groups: string[] = [];
  while (shared.length > 0) {
    const lines = shared.splice(0, size).map((file) =>
      `await add(${quote(file)}, () => import(${quote(new URL(file, root))}));`
    );
    const head = `import { add } from ${
      quote(import.meta.resolve("./_group.ts"))
    };`;
    const path = `${folder}/group_${groups.length + 1}.js`;
    await Deno.writeTextFile(path, [head, ...lines, ""].join("\n"));
    groups.push(path);
  }
  return [...alone, ...groups];
}

/** Replaces groups with the real files in the output of `deno test`. */
export class RealFiles {
  /** The file whose test each group has reported last. */
  readonly #running = new Map<string, string>();
  /** The groups that an uncaught error has ended. Deno then reports all their remaining tests as cancelled. */
  readonly #ended = new Set<string>();
  #started = "";

  /** Returns a line as it would be without groups. */
  restore(line: string): string {
    this.#started = START.exec(line)?.[1] ?? this.#started;
    const [, group = this.#started, file, rest = ""] = TEST.exec(line) ?? [];
    if (file === undefined) {
      return line.replace(UNCAUGHT, (path) => this.#running.get(path) ?? path);
    }
    if (!this.#ended.has(group)) this.#running.set(group, file);
    if (rest.includes(" ... cancelled (")) this.#ended.add(group);
    return file + rest;
  }
}
