/** Records what the application does in a run. */
import { AsyncLocalStorage } from "node:async_hooks";
import { inspect } from "node:util";

/** Maximum number of lines of a run. Beyond it, only faults are recorded. */
const MAX_LINES = 100_000;
/** Maximum length of the values in a line, in characters. */
const MAX_VALUES = 100;

/** The code that runs, and the request from which it follows. */
export interface Work {
  /** The title of the request; empty for work that follows from none. */
  readonly request: string;
  readonly title: string;
}

export const WORK: AsyncLocalStorage<Work | undefined> =
  new AsyncLocalStorage();

/** The request of `check`, whose work is no part of a story. */
export const CHECK = "check()";

/** Something that happens on a server. A fault waits for its `nth` occurrence. */
export interface Moment {
  /** The function or the feature, such as `env.pay` or the name of a queue. */
  readonly subject: string;
  /** The event, such as `begins`. */
  readonly verb: string;
  /** `true` if the application has written the subject. */
  readonly isOwn?: boolean;
  /** The job, message or step that begins, or has succeeded. */
  readonly task?: string | undefined;
}

export const BEGINS = "begins";

export function nameOf({ subject, verb }: Moment): string {
  return `${subject} ${verb}`;
}

/** The content of a line of a story. */
export interface Remark {
  readonly kind: "fault" | "call" | "answer" | "error" | "log" | "work";
  readonly text: string;
  /** Identifies the line when two runs are compared. */
  readonly key?: string;
  /** The arguments, ids and results in the text. */
  readonly values?: string;
  /** Time for which a fault makes its servers unavailable, in ms. */
  readonly lasts?: number;
}

export interface Line extends Remark {
  readonly time: number;
  /** The id of a server, or another actor. */
  readonly where: string;
  readonly request: string;
}

export class Journal {
  readonly lines: Line[] = [];
  /** Number of lines beyond the limit. */
  dropped = 0;
  readonly #now: () => number;

  constructor(now: () => number) {
    this.#now = now;
  }

  note(where: string, remark: Remark): void {
    const request = WORK.getStore()?.request ?? "";
    if (request === CHECK) return;
    if (this.lines.length < MAX_LINES || remark.kind === "fault") {
      this.lines.push({ ...remark, time: this.#now(), where, request });
    } else this.dropped++;
  }
}

/** Returns values in one short line. */
export function brief(...values: unknown[]): string {
  const one = (value: unknown): string =>
    value instanceof Error
      ? String(value)
      : inspect(value, { depth: 1, maxArrayLength: 8, breakLength: Infinity });
  return shortened(values.map(one).join(", "));
}

/** Returns a string in one short line, without control characters. */
export function shortened(text: string, max: number = MAX_VALUES): string {
  const line = text.slice(0, 2 * max).replace(/[\s\p{Cc}]+/gu, " ");
  return line.length > max ? `${line.slice(0, max).toWellFormed()}…` : line;
}

export function seconds(time: number): string {
  return `${(time / 1_000).toFixed(3)} s`;
}

/** Returns the text of a line, with its request. */
export function sentenceOf({ where, text, request }: Line): string {
  const cause = request && !text.includes(request) ? `  [${request}]` : "";
  return `${where} ${text}${cause}`;
}

export function textOf(line: Line): string {
  const mark = line.kind === "fault" ? "!" : " ";
  return `${seconds(line.time).padStart(10)} ${mark} ${sentenceOf(line)}`;
}
