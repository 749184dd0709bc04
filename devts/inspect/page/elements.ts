import { isCommand } from "../commands.ts";
import type { PageDocument, PageElement } from "./dom.ts";
import { namesOf, plainName } from "./names.ts";
import type { KnownNode } from "../profiles.ts";

/** Matches a generated id, with its quotes. */
const ID = /("?)\b(cli-[0-9a-f]{6,}|[0-9a-f]{32})\b\1/g;

/** A cell of a table, or another part of a text. */
export type PageNode = PageElement | string;

/** Makes and finds the elements of the page, and writes numbers as people read them. */
export interface PageElements {
  /** Returns the element with an id. */
  find(id: string): PageElement;
  make(tag: string, className: string, ...children: PageNode[]): PageElement;
  /** Sets the nodes that have names. */
  know(nodes: readonly KnownNode[]): void;
  nameOf(id: string): string;
  /** Returns the name of a node, which leads to the explanation of its route. Its tooltip has the id. */
  nodeName(id: string): PageElement;
  /** Returns a message with names in place of the ids of nodes. */
  named(text: string): PageNode[];
  /** Fills an element with a table, or with a text if there are no rows. */
  table(
    id: string,
    heads: readonly string[],
    rows: readonly (readonly PageNode[])[],
    empty: string,
  ): void;
  rounded(value: number): string;
  /** Returns a number with a noun, in the plural unless it is 1. */
  counted(count: number, noun: string): string;
  /** Returns a number of bytes with its unit. */
  size(bytes: number): string;
  /** Returns a time in ms with its unit. */
  time(ms: number): string;
}

/** @param base Address of the page. */
export function pageElements(
  document: PageDocument,
  base: string,
): PageElements {
  let names: ReadonlyMap<string, string> = new Map();

  function find(id: string): PageElement {
    const element = document.getElementById(id);
    if (element === null) throw new Error(`The page has no element "${id}"`);
    return element;
  }

  function make(
    tag: string,
    className: string,
    ...children: PageNode[]
  ): PageElement {
    const element = document.createElement(tag);
    element.className = className;
    element.append(...children);
    return element;
  }

  function nameOf(id: string): string {
    return names.get(id) ?? plainName(id);
  }

  function nodeName(id: string): PageElement {
    const name = make("a", "id", nameOf(id));
    name.title = names.has(id) ? `${nameOf(id)}\n${id}` : id;
    name.href = `${base}explain/${encodeURIComponent(id)}`;
    return name;
  }

  function named(text: string): PageNode[] {
    // Jobs and keys may have ids of the same form.
    const isNode = (id: string): boolean => names.has(id) || isCommand(id);
    const parts: PageNode[] = [];
    let done = 0;
    for (const { 0: all, 2: id = "", index } of text.matchAll(ID)) {
      if (!isNode(id)) continue;
      parts.push(text.slice(done, index), nodeName(id));
      done = index + all.length;
    }
    return [...parts, text.slice(done)];
  }

  function rounded(value: number): string {
    const digits = value > 0 && value < 10 ? 1 : 0;
    return value.toLocaleString("en", { maximumFractionDigits: digits });
  }

  function counted(count: number, noun: string): string {
    return `${rounded(count)} ${noun}${count === 1 ? "" : "s"}`;
  }

  function size(bytes: number): string {
    if (bytes < 1_024) return `${bytes} B`;
    if (bytes < 1_048_576) return `${rounded(bytes / 1_024)} KB`;
    if (bytes < 2 ** 30) return `${rounded(bytes / 1_048_576)} MB`;
    return `${rounded(bytes / 2 ** 30)} GB`;
  }

  function time(ms: number): string {
    const seconds = Math.floor(ms / 1_000);
    if (seconds < 60) return `${seconds} s`;
    if (seconds < 3_600) return `${Math.floor(seconds / 60)} min`;
    if (seconds < 86_400) return `${Math.floor(seconds / 3_600)} h`;
    return `${Math.floor(seconds / 86_400)} d`;
  }

  function table(
    id: string,
    heads: readonly string[],
    rows: readonly (readonly PageNode[])[],
    empty: string,
  ): void {
    if (rows.length === 0) {
      find(id).replaceChildren(...empty ? [make("p", "empty", empty)] : []);
      return;
    }
    const isNumber = (text: PageNode): boolean =>
      typeof text === "string" && /^[\d–]/.test(text);
    const head = make(
      "tr",
      "",
      ...heads.map((text, at) =>
        make("th", isNumber(rows[0]?.[at] ?? "") ? "number" : "", text)
      ),
    );
    const body = rows.map((row) =>
      make(
        "tr",
        "",
        ...row.map((cell) => make("td", isNumber(cell) ? "number" : "", cell)),
      )
    );
    find(id).replaceChildren(
      make("table", "", make("thead", "", head), make("tbody", "", ...body)),
    );
  }

  return {
    know: (nodes) => void (names = namesOf(nodes)),
    find,
    make,
    nameOf,
    nodeName,
    named,
    rounded,
    counted,
    size,
    time,
    table,
  };
}
