/** The parts that the sections for queues, topics and workflows have in common. */
import { type Columns, tableOf } from "../../admin/columns.ts";
import type { PageElement } from "./dom.ts";
import type { PageElements, PageNode } from "./elements.ts";
import type { Problem } from "./problems.ts";

/** Returns the body of the response to a request. Rejects with the reason if that fails. */
export type Ask = (
  route: string,
  init?: { method: string; headers: Record<string, string> },
) => Promise<string>;

/** Makes the tables, buttons and problems of features. */
export class PageFeatures {
  readonly #elements: PageElements;
  readonly #ask: Ask;
  readonly #now: () => number;
  /** The value of each counter at the last view. */
  readonly #before = new Map<string, { count: number; at: number }>();

  constructor(elements: PageElements, ask: Ask, now: () => number) {
    this.#elements = elements;
    this.#ask = ask;
    this.#now = now;
  }

  /** Fills an element with a row for each item. */
  table<T>(id: string, all: readonly T[], columns: Columns<T, PageNode>): void {
    const { rounded, table } = this.#elements;
    const [heads, rows] = tableOf<T, PageNode>(
      all,
      columns,
      (value) => typeof value === "number" ? rounded(value) : value ?? "–",
    );
    table(id, heads, rows, "");
  }

  /** Returns a name, followed by a note in small letters. */
  title(name: string, note: string): PageElement {
    const { make } = this.#elements;
    const small = make("small", "", note && ` ${note}`);
    return make("span", "", make("b", "name", name), small);
  }

  /** Returns the first line of an error. Its tooltip has all lines. */
  error(title: string): PageElement {
    const { make, named } = this.#elements;
    const [message = ""] = title.split("\n");
    return Object.assign(make("span", "", ...named(message)), { title });
  }

  /** Returns by how much a counter has risen per second since the last call, or `null` at the first one. */
  rate(counter: string, count: number): number | null {
    const [last, at] = [this.#before.get(counter), this.#now()];
    this.#before.set(counter, { count, at });
    if (!last) return null;
    return Math.max(0, count - last.count) / ((at - last.at) / 1_000);
  }

  /** Returns a button that posts to a route, and shows the reason if that fails. The route is built at the click, as encoding a name can throw. */
  retryButton(
    text: string,
    route: () => string,
    onRetried: (button: PageElement) => void,
  ): PageElement {
    const button = this.#elements.make("button", "", text);
    // Forms of other sites cannot send this header.
    const init = { method: "POST", headers: { "x-devts": "retry" } };
    button.onclick = () =>
      this.#ask(route(), init).then(
        () => onRetried(button),
        (error: Error) => button.textContent = error.message,
      );
    return button;
  }

  /** Returns the problem that a feature does not answer. */
  noAnswer(kind: string, name: string): Problem {
    const title = this.#elements.make("b", "name", name);
    const parts = [`The ${kind} `, title, " does not answer"];
    return { isSevere: true, symptom: "unavailable", parts };
  }
}

/** Returns the problem with a feature's rows in the outbox, if there is one. */
export function outboxProblems(problem?: string | null): Problem[] {
  const text = problem?.replace(/^t/, "T");
  return text ? [{ isSevere: true, symptom: "delay", parts: [text] }] : [];
}
