/** Runs the script of the dashboard in tests, without a browser. */
/// <reference lib="dom" />
import { assertEquals } from "@std/assert";
import { parseHTML } from "linkedom";
import type { ClusterView } from "../../cluster.ts";
import { PAGE_SCRIPT } from "../../page/script.generated.ts";
import type { KnownNode } from "../../profiles.ts";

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
  totals: [],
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

export type PageView = Omit<ClusterView, "cluster" | "self">;

function textOf(node: Node): string {
  if (node.nodeType === node.TEXT_NODE) return node.textContent?.trim() ?? "";
  return Array.from(node.childNodes, textOf).filter(Boolean).join(" ");
}

/** Runs the script of the page, and answers its requests for the view of the cluster. Each takes a second. */
export class Page {
  readonly #document: Document =
    parseHTML("<html><head></head><body></body></html>").document;
  readonly #location = {
    origin: "http://localhost",
    pathname: "/inspect",
    hash: "",
  };
  readonly #listeners = new Map<string, () => void>();
  #response = Promise.withResolvers<Response>();
  #paused = Promise.withResolvers<void>();
  #next: () => void = () => {};
  #now = 0;
  #limit = new AbortController();
  /** Time until the next request, in ms. */
  pause = 0;

  constructor() {
    const globals = {
      document: this.#document,
      location: this.#location,
      performance: { now: () => this.#now },
      AbortSignal: {
        timeout: () => (this.#limit = new AbortController()).signal,
      },
      scrollTo() {},
      addEventListener: (name: string, listener: () => void) =>
        this.#listeners.set(name, listener),
      fetch: (url: string, init?: RequestInit) =>
        url === "http://localhost/inspect/cluster"
          ? new Promise((resolve, reject) => {
            this.#response.promise.then(resolve);
            init?.signal?.addEventListener(
              "abort",
              () => reject(init.signal?.reason),
            );
          })
          : new Promise(() => {}),
      setTimeout: (callback: () => void, delay: number) => {
        this.pause = delay;
        this.#next = callback;
        this.#paused.resolve();
      },
    };
    new Function(...Object.keys(globals), PAGE_SCRIPT)(
      ...Object.values(globals),
    );
  }

  /** Opens a page, such as `queues/mails`. */
  at(path: string): this {
    this.#location.hash = `#/${path}`;
    this.#listeners.get("hashchange")?.();
    return this;
  }

  /** Answers with a view. Resolves once the page shows it. */
  async show(view: PageView): Promise<void> {
    await this.#answer(
      Response.json({ cluster: "test", self: "ada", ...view }),
    );
    assertEquals(this.text("status"), "");
  }

  /** Answers with the same view until its transient problems have lasted. */
  async keep(view: PageView): Promise<void> {
    for (let second = 0; second <= 5; second++) await this.show(view);
  }

  fail(status: number): Promise<void> {
    return this.#answer(new Response("<h1>Bad gateway</h1>", { status }));
  }

  /** Answers only after the time limit of the request. */
  hang(): Promise<void> {
    this.#limit.abort(new Error("timed out"));
    return this.fail(504);
  }

  text(id: string): string {
    return this.texts(`#${id}`).join();
  }

  /** Returns the text of each child of an element. */
  list(id: string): string[] {
    return this.texts(`#${id} > *`);
  }

  texts(selector: string): string[] {
    return this.all(selector).map(textOf);
  }

  all(selector: string): HTMLElement[] {
    return Array.from(this.#document.querySelectorAll<HTMLElement>(selector));
  }

  async #answer(response: Response): Promise<void> {
    this.#now += 1_000;
    this.#response.resolve(response);
    await this.#paused.promise;
    this.#response = Promise.withResolvers();
    this.#paused = Promise.withResolvers();
    this.#next();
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
