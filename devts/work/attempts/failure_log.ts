/** Logs the attempts that fail. A bug fails thousands alike, so only the first of a minute get lines of their own. */
import type { Scope } from "@devts/node";
import { LogLimiter } from "@devts/node/internal";
import { checkChoice } from "./checks.ts";

/** Length of a window, in ms. */
const WINDOW = 60_000;
/** Number of messages in a window: for attempts that are retried, and as many for last ones. */
const MAX_MESSAGES = 5;
/** Maximum length of the message that a summary quotes, in characters. */
const MAX_QUOTE = 300;

type Kind = "retried" | "failed";

/** The log level for attempts that are retried or repeated. */
export type RetryLogLevel = "warn" | "info";

/** Returns the option `retryLogLevel`, or its default. `what` starts the message of an error. */
export function retryLogLevelOf(
  what: string,
  level: RetryLogLevel = "warn",
): RetryLogLevel {
  checkChoice(`${what}retryLogLevel`, level, ["warn", "info"]);
  return level;
}

/** The words of a summary. */
export interface FailureWords {
  /** Name of the items that fail, such as "jobs". */
  readonly items: string;
  /** Verb phrase for their end. The default is "have failed". */
  readonly outcome?: string;
  /** The command that shows the errors, such as "devts jobs list". */
  readonly command: string;
  /** The one for attempts that are retried, if `command` lists only items that have failed. */
  readonly whileRetried?: string;
}

/** The log of the handlers of one feature on one node. */
export class FailureLog {
  readonly #scope: Pick<Scope, "clock" | "logger" | "signal">;
  readonly #words: FailureWords;
  readonly #retryLevel: RetryLogLevel;
  readonly #passedOn: LogLimiter;
  readonly #retried: LogLimiter;
  #counts: Record<Kind, number> = { retried: 0, failed: 0 };
  #lastOmitted = "";
  #cancelWindow: (() => void) | null = null;

  constructor(
    scope: Pick<Scope, "clock" | "logger" | "signal">,
    words: FailureWords,
    retryLevel: RetryLogLevel = "warn",
  ) {
    this.#scope = scope;
    this.#words = words;
    this.#retryLevel = retryLevel;
    this.#retried = new LogLimiter(scope.clock, MAX_MESSAGES, WINDOW);
    this.#passedOn = new LogLimiter(scope.clock, MAX_MESSAGES, WINDOW);
    scope.signal.addEventListener("abort", () => this.#endWindow());
  }

  /** Logs a warning, or counts it for the summary at the end of the window. */
  warn(kind: Kind, message: string): void {
    const { clock, logger, signal } = this.#scope;
    if (!signal.aborted) {
      this.#cancelWindow ??= clock.after(WINDOW, () => this.#endWindow());
    }
    if (++this.#counts[kind] <= MAX_MESSAGES) logger.warn(message);
    else this.#lastOmitted = message;
  }

  /** Logs an attempt whose handler has thrown. */
  threw(kind: Kind, message: string): void {
    if (kind === "retried" && this.#retryLevel === "info") {
      this.#inform(this.#retried, message);
    } else this.warn(kind, message);
  }

  /** Logs a failure that goes to a run. That is no warning: the run either handles it, or fails and warns itself. */
  passOn(message: string): void {
    this.#inform(this.#passedOn, message);
  }

  #inform(limiter: LogLimiter, message: string): void {
    const omitted = limiter.pass();
    if (omitted === null) return;
    const more = omitted === 0 ? "" : ` (and ${omitted} more before it)`;
    this.#scope.logger.info(message + more);
  }

  #endWindow(): void {
    this.#cancelWindow?.();
    this.#cancelWindow = null;
    const failed = Math.max(0, this.#counts.failed - MAX_MESSAGES);
    const retried = Math.max(0, this.#counts.retried - MAX_MESSAGES);
    this.#counts = { retried: 0, failed: 0 };
    if (failed + retried === 0) return;
    const [line = ""] = this.#lastOmitted.slice(0, MAX_QUOTE).split("\n");
    const { items, outcome = "have failed", command, whileRetried } =
      this.#words;
    const advice = failed === 0 && whileRetried
      ? `"${whileRetried}" has the last error`
      : `"${command}" has their errors`;
    const clauses = [
      failed > 0 && `${failed} more ${items} ${outcome}`,
      retried > 0 && `${retried} more attempts threw and are retried`,
    ].filter(Boolean).join(", and ");
    this.#scope.logger.warn(
      `in the last minute, ${clauses}; ${advice}. The last one: ${line.toWellFormed()}`,
    );
  }
}
