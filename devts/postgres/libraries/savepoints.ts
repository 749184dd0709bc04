/** Follows the savepoints of a function of `once`. A rollback to one must also undo what the function has published since. */
import { statementsIn } from "./endings.ts";

const KEYWORD = /\b(?:savepoint|release|rollback)\b/i;

export class Savepoints {
  /** Is called for each savepoint, and its result for each rollback to that. */
  onBegin: (() => () => void) | undefined;
  /** The latest one is last, and hides earlier ones with its name. */
  readonly #open: { readonly name: string; undo(): void }[] = [];

  /** Notes the SQL that the function sends. */
  note(text: string): void {
    if (!this.onBegin || !KEYWORD.test(text)) return;
    for (const words of statementsIn(text)) {
      const [verb] = words;
      const name = words.at(-1)?.replaceAll('"', "") ?? "";
      if (verb === "savepoint") this.#open.push({ name, undo: this.onBegin() });
      if (verb !== "release" && verb !== "rollback") continue;
      const at = this.#open.findLastIndex((one) => one.name === name);
      if (at < 0) continue;
      if (verb === "rollback") this.#open[at]?.undo();
      // A savepoint outlasts a rollback to it.
      this.#open.length = verb === "rollback" ? at + 1 : at;
    }
  }
}
