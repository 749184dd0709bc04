/** The logs of a class, as one node reads them. */
import {
  type OptionNames,
  refuseUnknown,
} from "../../behaviours/option_names.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { quoted } from "../../common/options.ts";
import { warnEvery } from "../../common/warnings.ts";
import { reasonOf } from "../../errors.ts";
import type { Calls } from "../client/calls.ts";
import type { Watches } from "../client/watches.ts";
import type { NameOf } from "../api/counters.ts";
import { isPage, type Page, type Place, READ } from "./layout.ts";
import { LogReader, parseCursor, type ReaderRules } from "./reader.ts";
import type { LogReadOptions } from "./types.ts";

/** Interval of the warnings that readers wait, in ms. */
const WARN_INTERVAL = 60_000;

const READ_OPTIONS: OptionNames<LogReadOptions> = {
  from: true,
  after: true,
  follow: true,
  signal: true,
};

/** The dependencies of {@linkcode Logs}. */
export interface LogsContext {
  readonly scope: Pick<Scope, "clock" | "codec" | "logger" | "signal">;
  /** Name of the class. */
  readonly title: string;
  readonly nameOf: NameOf;
  readonly calls: Pick<Calls, "call">;
  /** The watches whose events are pages. */
  readonly watches: Pick<Watches, "watch">;
}

/** Creates readers. */
export class Logs {
  readonly #context: LogsContext;
  readonly #waiting = new Set<() => void>();
  /** The reads that are about to be sent. After a failover, all followers of a key ask for the same page. */
  readonly #unsent = new Map<string, Promise<Page>>();

  constructor(context: LogsContext) {
    this.#context = context;
    context.scope.signal.addEventListener("abort", () => {
      for (const wake of this.#waiting) wake();
    });
  }

  /** @throws {TypeError} If an option is malformed. */
  read<T>(key: string, options: LogReadOptions): LogReader<T> {
    const { scope, title, nameOf, watches } = this.#context;
    const { clock, codec, logger, signal } = scope;
    const cannot = `Cannot read the log of ${title} "${nameOf(key)}": `;
    const rules = rulesOf(cannot, options);
    refuseUnknown(options, READ_OPTIONS);
    return new LogReader({
      cannot,
      codec,
      clock,
      signal,
      waiting: this.#waiting,
      page: (from) => this.#page(key, from),
      follow: (handler) =>
        watches.watch(key, { start: () => handler(), event: handler }),
      warnOfOutage: (error) => {
        warnEvery(
          { clock, logger },
          WARN_INTERVAL,
          "log outage",
          `readers of logs wait: ${reasonOf(error)}`,
        );
      },
    }, rules);
  }

  #page(key: string, from: Place): Promise<Page> {
    const name = `${from} ${key}`;
    const page = this.#unsent.get(name) ?? Promise.resolve().then(async () => {
      // A reader that joined later could miss a commit.
      this.#unsent.delete(name);
      const page = await this.#context.calls.call(key, READ, [from], {}, null);
      if (isPage(page)) return page;
      throw new SyntaxError("Cannot read a page of a log: it is malformed");
    });
    this.#unsent.set(name, page);
    return page;
  }
}

function rulesOf(cannot: string, options: LogReadOptions): ReaderRules {
  const refuse = (why: string): never => {
    throw new TypeError(cannot + why);
  };
  if (typeof options !== "object" || options === null) {
    refuse("pass options, such as { from: 0 }, after the key");
  }
  const { from = "start", after, follow = true, signal } = options;
  if (typeof follow !== "boolean") refuse("follow must be true or false");
  if (signal !== undefined && typeof signal?.throwIfAborted !== "function") {
    refuse("signal must be an AbortSignal");
  }
  if (after !== undefined) {
    if (options.from !== undefined) refuse("pass `from` or `after`, not both");
    const cursor = parseCursor(after) ??
      refuse("after must be the cursor of an entry; pass a position as `from`");
    return { ...cursor, follow, signal };
  }
  const isPlace = from === "start" || from === "end" ||
    Number.isSafeInteger(from) && from >= 0;
  if (isPlace) return { from, before: null, follow, signal };
  return refuse(
    `from must be "start", "end" or a position, not ${quoted(from)}`,
  );
}
