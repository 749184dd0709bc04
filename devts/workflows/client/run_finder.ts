/** Finds and counts runs: by the index of labels, or else by that of alarms, which knows only their states. */
import {
  checkOptionNames,
  propertiesOf,
  unlessAborted,
} from "@devts/node/internal";
import {
  type CountOptions,
  type FindOptions,
  SearchError,
  type Where,
} from "@devts/node/objects";
import type { InternalObjects } from "@devts/node/objects/internal";
import { checkChoice, checkCount } from "../../work/attempts/checks.ts";
import type { OutboxPump } from "../../work/outbox/pump.ts";
import { FILTERS, RUN } from "../rows.ts";
import { ownLabels } from "../run/labels.ts";
import type { Listed } from "../run/listing.ts";
import type { Runner } from "../run/runner.ts";
import type { RunFilter, RunPage } from "../types.ts";
import { HEADS } from "./run_index.ts";
import {
  isStateCursor,
  MOVING,
  pageInState,
  type StateContext,
  tooManyOpen,
} from "./state_pages.ts";

/** Maximum number of runs in a page. */
const MAX_PAGE = 1_000;

const FIND_OPTIONS = { limit: true, after: true, partial: true, signal: true };
const COUNT_OPTIONS = { max: true, partial: true, signal: true };

interface FinderContext extends StateContext {
  readonly runners: InternalObjects<Runner>;
  readonly pump: OutboxPump | null;
}

export class RunFinder {
  readonly #context: FinderContext;
  /** The start of each error. */
  readonly #what: string;

  constructor(context: FinderContext) {
    this.#context = context;
    this.#what = `Cannot search "${context.scope.name}"`;
  }

  async find(where: Where, options: FindOptions = {}): Promise<RunPage> {
    checkOptionNames(this.#what, options, FIND_OPTIONS);
    const { limit = 50, after = null, signal } = options;
    checkCount(`${this.#what}: limit`, limit, 1, MAX_PAGE);
    const filter = await this.#prepare(where, options);
    if (!filter) return await this.#byLabels(where, options);
    if (this.#isLabelled(filter) && !isStateCursor(after)) {
      if (after) return await this.#byLabels(where, options);
      // The alarms are complete while the servers relabel.
      const page = await this.#byLabels(where, { ...options, partial: true });
      if (!page.isPartial) return page;
    }
    const page = await unlessAborted(
      pageInState(this.#context, filter, limit, after),
      signal,
    );
    if (!page.isPartial || options.partial) return page;
    throw tooManyOpen(this.#context, filter);
  }

  async count(where: Where, options: CountOptions = {}): Promise<number> {
    const { runners, index, rules } = this.#context;
    checkOptionNames(this.#what, options, COUNT_OPTIONS);
    const { max = Infinity, signal } = options;
    if (max !== Infinity) checkCount(`${this.#what}: max`, max, 1);
    const filter = await this.#prepare(where, options);
    if (!filter) return await runners.count(where, options);
    try {
      if (this.#isLabelled(filter)) return await runners.count(where, options);
    } catch (error) {
      if (!(error instanceof SearchError)) throw error;
    }
    const mayMiss = MOVING.includes(filter) && !options.partial;
    let count = 0;
    for await (const _ of index.list(filter)) {
      signal?.throwIfAborted();
      if (++count >= max) break;
      if (mayMiss && count > rules.maxSorted) {
        throw tooManyOpen(this.#context, filter);
      }
    }
    return count;
  }

  /** Checks a search, and lets the committed starts become runs. Returns its state if it has no other label. */
  async #prepare(
    where: Where,
    { after, partial = false, signal }: FindOptions,
  ): Promise<RunFilter | undefined> {
    const { hasLabels, pump } = this.#context;
    const { state, ...others } = propertiesOf(where);
    const hasOthers = Object.keys(others).length > 0;
    if (state !== undefined || !hasOthers) {
      const known = FILTERS.filter((one) => !hasOthers || one !== "overdue");
      checkChoice(`${this.#what}: the state`, state, known);
    }
    if (hasOthers && !hasLabels) {
      throw new TypeError(
        `${this.#what} by more than its state: pass the option \`labels\` to the workflow`,
      );
    }
    checkChoice(`${this.#what}: partial`, partial, [true, false]);
    signal?.throwIfAborted();
    // The first page has moved all starts that were committed before the search.
    if (pump && !after && (state ?? "running") === "running") {
      await unlessAborted(pump.flush(), signal);
    }
    return FILTERS.find((one) => !hasOthers && one === state);
  }

  #isLabelled(filter: RunFilter): boolean {
    return this.#context.hasLabels && filter !== "overdue";
  }

  async #byLabels(where: Where, options: FindOptions): Promise<RunPage> {
    const { runners, index } = this.#context;
    const { page, peeked } = await runners.findAndPeek(where, options, HEADS);
    const isPeeked = peeked.length === page.items.length;
    const entries = isPeeked
      ? index.decode(peeked)
      : page.items.map(({ key }): Listed => [RUN + key, 0]);
    const runs = await unlessAborted(
      index.summaries(entries, isPeeked),
      options.signal,
    );
    const items = page.items.flatMap(({ labels, time }, at) => {
      const run = runs[at];
      // The run may have changed since, and another one may have taken its id.
      const isSame = run && Math.floor(run.started) === time &&
        run.state === (where.state ?? run.state);
      return isSame ? { ...run, labels: ownLabels(labels) } : [];
    });
    return { ...page, items };
  }
}
