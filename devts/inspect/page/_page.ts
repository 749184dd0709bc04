/** Runs the script of the dashboard in tests, without a browser. */
import { assertEquals } from "@std/assert";
import type { ClusterView } from "../cluster.ts";
import type {
  PageCanvas,
  PageDocument,
  PageElement,
  PagePointer,
} from "./dom.ts";
import { PAGE_SCRIPT } from "./script.generated.ts";
import type { PageWindow } from "./script.ts";
import type { KnownNode } from "../profiles.ts";

type NodeEntry = ClusterView["nodes"][number];
type View = NonNullable<NodeEntry["view"]>;

const QUIET: View = {
  profile: { host: "", pid: 0, role: "" },
  state: "ready",
  uptime: 60_000,
  running: 0,
  counters: {},
  lost: [],
  events: [],
  states: [],
  warnings: [],
  objects: [],
  missingVoters: 0,
  isDatabaseDown: false,
  databaseError: "",
  outageTime: 0,
};

export function node(id: string, view: Partial<View>): NodeEntry {
  return {
    id,
    member: id === "ada" ? "self" : "alive",
    isSilent: false,
    view: { ...QUIET, ...view },
  };
}

type PageResponse = Awaited<ReturnType<PageWindow["fetch"]>>;
export type PageView = Omit<ClusterView, "cluster" | "self">;

class Element implements PageCanvas {
  className = "";
  title = "";
  hidden = false;
  width = 0;
  height = 0;
  readonly clientWidth = 1_000;
  readonly style = { height: "" };
  onmousemove: ((event: PagePointer) => void) | null = null;
  children: (PageElement | string)[] = [];
  /** Colours of the cells, and texts, in the order in which they were drawn. */
  readonly fills: string[] = [];
  readonly texts: string[] = [];

  get textContent(): string {
    return this.children.map((child) =>
      typeof child === "string" ? child : child.textContent
    ).filter((text) => text !== "").map((text) => text?.trim()).join(" ");
  }

  set textContent(text: string) {
    this.children = [text];
  }

  append(...nodes: (PageElement | string)[]): void {
    this.children.push(...nodes);
  }

  replaceChildren(...nodes: (PageElement | string)[]): void {
    this.children = nodes;
  }

  setAttribute(): void {}

  getContext() {
    const { fills, texts } = this;
    fills.length = texts.length = 0;
    return {
      fillStyle: "",
      strokeStyle: "",
      font: "",
      textAlign: "",
      textBaseline: "",
      scale() {},
      clearRect() {},
      strokeRect() {},
      fillRect() {
        fills.push(this.fillStyle);
      },
      fillText(text: string) {
        texts.push(text);
      },
    };
  }
}

/** Runs the program of the page, and answers its requests. */
export class Page {
  readonly #elements = new Map<string, Element>();
  #response = Promise.withResolvers<PageResponse>();
  #paused = Promise.withResolvers<void>();
  #next: () => void = () => {};
  #now = 0;
  /** Time until the next request, in ms. */
  pause = 0;

  constructor() {
    const document: PageDocument = {
      title: "",
      hidden: false,
      documentElement: {},
      createElement: () => new Element(),
      getElementById: (id) => this.#find(id),
    };
    const window: PageWindow = {
      devicePixelRatio: 2,
      location: { origin: "http://localhost", pathname: "/inspect" },
      performance: { now: () => this.#now += 1_000 },
      getComputedStyle: () => ({ getPropertyValue: (name) => name }),
      fetch: (url) => {
        assertEquals(url, "http://localhost/inspect/cluster");
        return this.#response.promise;
      },
      setTimeout: (callback, delay) => {
        this.pause = delay;
        this.#next = callback;
        this.#paused.resolve();
      },
    };
    // As in a browser, the program has nothing but these two.
    new Function("document", "window", PAGE_SCRIPT)(document, window);
  }

  get canvas(): Element {
    return this.#find("links");
  }

  /** Answers with a view. Resolves once the page shows it. */
  async show(view: PageView): Promise<void> {
    const cluster = { cluster: "test", self: "ada", ...view };
    await this.#answer({
      ok: true,
      status: 200,
      text: () => Promise.resolve(JSON.stringify(cluster)),
    });
    assertEquals(this.#find("status").className, "", this.text("status"));
  }

  async fail(status: number): Promise<void> {
    const text = () => Promise.resolve("<h1>Bad gateway</h1>");
    await this.#answer({ ok: false, status, text });
  }

  text(id: string): string {
    return this.#find(id).textContent.replaceAll(/\s+/g, " ");
  }

  /** Returns the text of each child of an element. */
  list(id: string): readonly string[] {
    return this.#find(id).children.map((child) =>
      typeof child === "string" ? child : child.textContent ?? ""
    );
  }

  isHidden(id: string): boolean {
    return this.#find(id).hidden;
  }

  /** Returns all elements in one that have a class. */
  all(id: string, className: string): Element[] {
    const within = (element: Element): Element[] =>
      element.children.filter((child) => child instanceof Element).flatMap((
        child,
      ) => [child, ...within(child)]);
    return within(this.#find(id)).filter((one) => one.className === className);
  }

  async #answer(
    response: PageResponse,
  ): Promise<void> {
    this.#response.resolve(response);
    await this.#paused.promise;
    this.#response = Promise.withResolvers();
    this.#paused = Promise.withResolvers();
    this.#next();
  }

  #find(id: string): Element {
    const element = this.#elements.get(id) ?? new Element();
    this.#elements.set(id, element);
    return element;
  }
}

/** Returns the report on a class of objects. */
export function objectsOf(
  name: string,
  changes: Partial<View["objects"][number]> = {},
): View["objects"][number] {
  return {
    name,
    partitions: 8,
    owned: 4,
    ownerless: 0,
    blocked: 0,
    underReplicated: 0,
    isFrozen: false,
    objects: 0,
    waiting: 0,
    overdueAlarms: 0,
    alarmDelay: 0,
    largest: [],
    ...changes,
  };
}

export function known(id: string, changes: Partial<KnownNode>): KnownNode {
  return {
    id,
    host: "",
    pid: 0,
    role: "",
    address: "",
    goneFor: null,
    ...changes,
  };
}
