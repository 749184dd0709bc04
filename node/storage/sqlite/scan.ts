/** Reads all rows of a file slowly, to find damage while other replicas are sound. It gives old rows their checksums. */
import { clearTimeout, setTimeout } from "node:timers";
import type { Range } from "./rows.ts";
import type { ListedRow } from "./walks.ts";

/** Maximum number of rows in a step. Commits wait for it. */
const STEP = 200;
/** Pause before each step, and between two passes, in ms. */
const PAUSE = 250;
const REST = 86_400_000;
/** Speed at which a slow tool copies a file, in pages per ms: 20 MB/s. */
const COPY_SPEED = 5;

/** The file of a {@linkcode Scan}. */
export interface ScannedFile {
  names(): readonly string[];
  pages(): number;
  /** Returns no rows for a table that was deleted. */
  list(name: string, range: Range): readonly ListedRow[];
  setSums(name: string, rows: readonly ListedRow[]): Promise<unknown>;
  onFailure(error: unknown, name?: string): void;
}

/** Scans a file from now on. */
export class Scan {
  readonly #file: ScannedFile;
  /** The tables that are left in this pass, and the position in the first one. */
  #names: string[] = [];
  #after: Uint8Array | null = null;
  /** `false` after a failed write in this pass. A full disk can still be checked. */
  #canWrite = true;
  /** Number of steps that have written since the last long pause, and the next pause in ms. */
  #writes = 0;
  #pause = PAUSE;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isStopped = false;

  constructor(file: ScannedFile) {
    this.#file = file;
    this.#stepAfter(PAUSE);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #stepAfter(delay: number): void {
    if (this.#isStopped) return;
    this.#timer = setTimeout(async () => {
      this.#after = await this.#step().catch((error) => {
        this.#file.onFailure(error, this.#names[0]);
        return null;
      });
      if (this.#after === null) this.#names.shift();
      this.#stepAfter(this.#names.length > 0 ? this.#pause : REST);
    }, delay).unref();
  }

  /** Resolves to the last key that it has read, or to `null` at the end of a table. */
  async #step(): Promise<Uint8Array | null> {
    const file = this.#file;
    this.#pause = PAUSE;
    if (this.#names.length === 0) {
      const names = [...file.names()];
      // A process may not live for a whole pass.
      this.#names = [...names.splice(Math.random() * names.length), ...names];
      this.#canWrite = true;
    }
    const [name = ""] = this.#names;
    const rows = file.list(name, { after: this.#after, limit: STEP });
    const old = rows.filter(({ hasSum }) => !hasSum);
    if (old.length > 0 && this.#canWrite) {
      // `.backup` of `sqlite3` starts over after each commit, so half of the time is left to it.
      if (++this.#writes * PAUSE >= file.pages() / COPY_SPEED) {
        this.#pause = this.#writes * PAUSE;
        this.#writes = 0;
      }
      await file.setSums(name, old).catch((error) => {
        this.#canWrite = false;
        file.onFailure(error);
      });
    }
    return rows.at(-1)?.key ?? null;
  }
}
