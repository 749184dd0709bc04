/** Deletes the old receipts of `once`. Only the owner of a job, a message or a step knows whether it can run again. */
import {
  type AreOpen,
  type BackendContext,
  outsideRequest,
  reasonOf,
  setBounded,
} from "@devts/node/internal";
import { call, type Database } from "../database.ts";
import { arrayOf, subjectOf } from "./receipt_ids.ts";
import { array, bytes, integer, string, tuple } from "../results.ts";

/** The unit of the ages of receipts, and the shortest time for which they stay, in ms. */
export const HOUR = 3_600_000;
/** Default of that time, in ms. */
const KEEP = 72 * HOUR;
/** Further hours after which a source counts as retired, as no node has renewed or deleted a receipt of it. */
const RETIRED = 30 * 24;
/** Time until the first sweep, and between two, in ms. */
const FIRST = 60_000;
const INTERVAL = 600_000;
/** Number of receipts in one statement. */
const PAGE = 500;
/** Maximum number of sources that a node sweeps. Earlier ones count as retired: consumers may have passing names. */
const MAX_SOURCES = 100_000;

const SOURCES = array(tuple(string, integer));
const STEP = tuple(integer, array(tuple(string, bytes)));

/** Sweeps for all features of a node. */
export class Sweeper {
  /** Time for which receipts stay, in hours. */
  readonly keep: number;
  readonly #database: Database;
  readonly #context: BackendContext;
  readonly #counters: { receiptsDeleted: number };
  readonly #sources = new Map<
    string,
    { readonly areOpen: AreOpen; readonly signal: AbortSignal }
  >();
  #isStarted = false;
  #cancel: (() => void) | null = null;

  /** `keep` is in ms. */
  constructor(
    database: Database,
    context: BackendContext,
    counters: { receiptsDeleted: number },
    keep = KEEP,
  ) {
    this.#database = database;
    this.#context = context;
    this.#counters = counters;
    this.keep = Math.ceil(keep / HOUR);
    context.signal.addEventListener("abort", () => this.#cancel?.());
  }

  /** Sweeps from now on, until the node closes. */
  start(): void {
    this.#isStarted = true;
    if (!this.#cancel && this.#sources.size > 0) this.#plan(FIRST);
  }

  /** Sweeps a source until the signal aborts. */
  add(source: string, areOpen: AreOpen, signal: AbortSignal): void {
    setBounded(this.#sources, source, { areOpen, signal }, MAX_SOURCES);
    if (this.#isStarted) this.start();
  }

  #plan(time: number): void {
    const { clock, signal } = this.#context;
    if (signal.aborted) return;
    this.#cancel = outsideRequest(() =>
      clock.after(time, () => this.#sweepAll().then(() => this.#plan(INTERVAL)))
    );
  }

  async #sweepAll(): Promise<void> {
    const { logger, signal } = this.#context;
    const warn = (error: unknown): [] => {
      if (!signal.aborted && !this.#database.outage) {
        logger.warn(`cannot delete old receipts yet: ${reasonOf(error)}`);
      }
      return [];
    };
    const sources = await this.#database
      .once(call("list_effects", {}, SOURCES)).catch(warn);
    for (const [source, overdue] of sources) {
      const own = this.#sources.get(source);
      if (own && !own.signal.aborted) {
        await this.#sweep(source, 0, own.areOpen).catch(warn);
      } else if (overdue > RETIRED) {
        await this.#sweep(source, RETIRED, null).catch(warn);
      }
    }
  }

  /** Deletes the receipts that have expired over `grace` hours ago, and renews those whose work is open. */
  async #sweep(
    source: string,
    grace: number,
    areOpen: AreOpen | null,
  ): Promise<void> {
    const args = { source, grace, keep: this.keep, limit: PAGE };
    let [over, open]: [string[], string[]] = [[], []];
    for (let first = "";;) {
      const ids = { over: arrayOf(over), open: arrayOf(open) };
      const [count, old] = await this.#database.once(
        call("sweep_effects", { ...args, ...ids }, STEP),
      );
      this.#counters.receiptsDeleted += count;
      // If the first one is still there, another node has locked it, and sweeps.
      if (!old[0] || old[0][0] === first) return;
      first = old[0][0];
      const isOpen = await areOpen?.(old.map((one) => subjectOf(...one)));
      [over, open] = [[], []];
      old.forEach(([id], at) => (isOpen?.[at] ? open : over).push(id));
    }
  }
}
