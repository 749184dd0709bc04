/**
 * A job that throws counts as done, so later calls would skip a failed migration in silence. Its error is therefore
 * stored beside its record, and each skip logs it. Backups have it as one of the records. Released nodes ignore it, as
 * it is no number.
 */
import { quoted } from "../common/options.ts";
import { printable } from "../common/printable.ts";
import { propertiesOf } from "../common/properties.ts";
import { reasonOf } from "../errors.ts";
import type { Logger } from "../types.ts";
import { forEachOf } from "./for_each_of.ts";
import { PREFIX } from "./keys.ts";
import type { Registers } from "./registers.ts";
import type { Values } from "./values.ts";

/** Comes before the name of a job. */
const FAILED = "devts.failed/";
/** Maximum length of a stored error, in characters. */
const MAX_ERROR = 200;

interface FailuresContext {
  readonly registers: Registers;
  readonly records: Values;
  readonly logger: Logger;
}

/** The error of the last run of each job. If one cannot be read or stored, `once` has the same result. */
export class JobFailures {
  readonly #context: FailuresContext;

  constructor(context: FailuresContext) {
    this.#context = context;
  }

  async store(name: string, run: number, thrown: unknown): Promise<void> {
    const error = reasonOf(thrown).slice(0, MAX_ERROR).toWellFormed();
    await this.#context.records.set(FAILED + name, { run, error })
      .catch(() => {});
  }

  /** Resolves to true if it has deleted an error. */
  async delete(name: string): Promise<boolean> {
    // Not through `records`, where a write of this key may be waiting for room.
    const { registers } = this.#context;
    const key = PREFIX.job + FAILED + name;
    try {
      const { value, version } = await registers.read(key);
      return value !== null &&
        (await registers.change(key, version, null)).isMade;
    } catch {
      return false;
    }
  }

  /** Deletes all errors, or those of jobs without a record. Resolves to their number. */
  async sweep(which: "all" | "orphans"): Promise<number> {
    const keys = new Set(await this.#context.registers.keys?.(PREFIX.job));
    const prefix = PREFIX.job + FAILED;
    const names = [...keys].filter((key) => key.startsWith(prefix))
      .map((key) => key.slice(prefix.length))
      .filter((name) => which === "all" || !keys.has(PREFIX.job + name));
    let count = 0;
    await forEachOf(names, async (name) => {
      if (await this.delete(name)) count++;
    });
    return count;
  }

  /** Warns if a run that a call skips has failed. */
  async skipped(name: string, run: number): Promise<void> {
    const { records, logger } = this.#context;
    const stored = await records.get(FAILED + name).catch(() => null);
    const { run: failed, error } = propertiesOf(stored?.value);
    if (failed !== run || typeof error !== "string") return;
    logger.warn(
      `once() skips ${quoted(name)}, which counts as done although it threw: ${
        printable(error.slice(0, MAX_ERROR))
      }. To run the work again, ${
        run === 0 ? "give it another name" : "pass a later `due`"
      }`,
    );
  }
}
