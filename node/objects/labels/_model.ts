/** The application of the simulation, and a model of the results that its searches may have. */
import { assert, assertEquals } from "@std/assert";
import type { Labelled, LabelOptions, Where } from "./types.ts";

/** The only row of a key; `null` if the key is erased. */
export type Value = number | null;

/** The value for which the function `labels` throws. A search must still find its key, or reject. */
export const INVALID = 30;

/** A version of the application. */
export interface App extends Omit<LabelOptions, "labels"> {
  readonly of: (value: number) => Readonly<Record<string, number>>;
}

export const KEYS: readonly string[] = Array.from(
  { length: 16 },
  (_, n) => `${n}`,
);

/** All versions have the same `size`. The last one lacks the `labelVersions` that it needs. */
export const APPS = {
  first: { of: (n) => ({ size: n % 2, color: n % 3 }) },
  second: {
    of: (n) => ({ size: n % 2, color: (n + 1) % 3, shape: n % 5 % 2 }),
    labelVersions: { color: 1, shape: 1 },
  },
  indexed: {
    of: (n) => ({ size: n % 2, color: n % 3 }),
    indexes: [["size", "color"]],
  },
  forgetful: { of: (n) => ({ size: n % 2, color: (n + 2) % 3 }) },
} satisfies Record<string, App>;

/** Returns the options of a version. Higher keys are older. */
export function optionsOf({ of, ...settings }: App): LabelOptions {
  return {
    ...settings,
    labels(store, key) {
      const value = store.get<number>("value") ?? 0;
      if (value === INVALID) throw new Error("invalid");
      return { ...of(value), $time: 100 - Number(key) };
    },
  };
}

/** The values that each key may have. A write adds one, and its acknowledgement removes the others. */
export class Model {
  readonly #values = new Map<string, Value[]>(KEYS.map((key) => [key, [null]]));
  /** For each running search, all values since its start. */
  readonly #searches = new Set<Map<string, Value[]>>();

  async write(
    key: string,
    value: Value,
    work: Promise<unknown>,
  ): Promise<void> {
    for (const all of [this.#values, ...this.#searches]) {
      all.get(key)?.push(value);
    }
    await work;
    this.#values.set(key, [value]);
  }

  /** Reads all pages and the count of a search, and throws unless the model allows them. */
  async check(
    feature: Labelled,
    app: App,
    where: Where,
    limit: number,
  ): Promise<void> {
    const values = structuredClone(this.#values);
    this.#searches.add(values);
    using _ = { [Symbol.dispose]: () => this.#searches.delete(values) };
    const isMatch = (value: Value): boolean =>
      value !== null &&
      Object.entries(where).every(([name, one]) => app.of(value)[name] === one);
    const keys = (quantifier: "every" | "some"): string[] =>
      KEYS.filter((key) => values.get(key)?.[quantifier](isMatch));
    const what = `wrong result of ${JSON.stringify(where)}`;
    const count = await feature.count(where);
    assert(
      count >= keys("every").length && count <= keys("some").length,
      `${what}: ${count}`,
    );
    let page = await feature.find(where, { limit });
    const found = page.items.map(({ key }) => key);
    while (page.next !== null) {
      page = await feature.find(where, { limit, after: page.next });
      found.push(...page.items.map(({ key }) => key));
    }
    const certain = keys("every");
    assertEquals(
      found,
      keys("some").filter((key) =>
        certain.includes(key) || found.includes(key)
      ),
      what,
    );
  }
}
