import { KeyMap } from "./store/key_map.ts";
import type { Replication } from "./replication/replication.ts";
import type { WriteOptions } from "./types.ts";

/** Separates an element from the id of its addition, which never contains it. */
const SEPARATOR = "\0";
const SETTLED: Promise<void> = Promise.resolve();

/**
 * Elements of which each addition has a key of its own, a dot (Bieniusa and others, "An
 * optimized conflict-free replicated set", 2012). A removal deletes the dots that this node
 * knows. So a concurrent addition stays.
 */
export class Dots {
  readonly #replication: Replication;
  readonly #byElement = new KeyMap<Set<string>>();
  /** Dots that wait for the storage. Later writes of this node replace them, too. */
  readonly #staged = new KeyMap<Set<string>>();

  constructor(replication: Replication) {
    this.#replication = replication;
    replication.store.entries.indexed = (key, isLive) =>
      this.#update(key, isLive);
  }

  /** The present elements with their dots. */
  get elements(): ReadonlyMap<string, ReadonlySet<string>> {
    return this.#byElement;
  }

  /** Adds an element, and removes all its earlier additions that this node knows. */
  replace(
    element: string,
    value: unknown,
    options?: WriteOptions,
  ): Promise<void> {
    return this.#replication.onceReady(() =>
      this.#replace(element, value, options)
    );
  }

  #replace(
    element: string,
    value: unknown,
    options: WriteOptions | undefined,
  ): Promise<void> {
    const known = this.#known(element);
    const { log, self } = this.#replication.store;
    const dot = `${element}${SEPARATOR}${self.id}.${log.lastSeq + 1}`;
    const added = this.#replication.write(dot, value, false, options);
    if (this.#replication.store.log.staged.get(dot)) {
      this.#stage(element, dot, added);
    }
    return this.#remove(known, options) ?? added;
  }

  #known(element: string): string[] {
    const staged = this.#staged.get(element) ?? [];
    return [...this.#byElement.get(element) ?? [], ...staged];
  }

  #stage(element: string, dot: string, added: Promise<void>): void {
    const staged = this.#staged.get(element) ?? new Set();
    this.#staged.set(element, staged.add(dot));
    const done = (): void => {
      staged.delete(dot);
      if (staged.size === 0) this.#staged.delete(element);
    };
    added.then(done, done);
  }

  /** Removes all additions of an element that this node knows. */
  remove(element: string, options?: WriteOptions): Promise<void> {
    return this.#replication.onceReady(() => {
      return this.#remove(this.#known(element), options) ?? SETTLED;
    });
  }

  #remove(
    dots: readonly string[],
    options: WriteOptions | undefined,
  ): Promise<void> | null {
    let last: Promise<void> | null = null;
    // A node that has acknowledged the last write has all earlier ones.
    for (const dot of dots) {
      last = this.#replication.write(dot, undefined, true, options);
    }
    return last;
  }

  #update(key: string, isLive: boolean): void {
    const element = elementOf(key);
    const dots = this.#byElement.get(element);
    if (isLive) {
      if (dots) dots.add(key);
      else this.#byElement.set(element, new Set([key]));
      return;
    }
    dots?.delete(key);
    if (dots?.size === 0) this.#byElement.delete(element);
  }
}

/** Returns the element of a dot. */
export function elementOf(key: string): string {
  const at = key.lastIndexOf(SEPARATOR);
  return at < 0 ? key : key.slice(0, at);
}
