/** Numbers and texts by name, as processes exchange them. */
export type Named = Readonly<Record<string, string | number>>;

/** Reads checked values from the message of another process. */
export class Values {
  readonly #what: string;
  readonly #values: ReadonlyMap<string, unknown>;

  /** Wraps any value; `what` names it in errors. */
  constructor(what: string, values: unknown) {
    this.#what = what;
    this.#values = new Map<string, unknown>(
      // Without `propertiesOf`, which released versions lack: programs also run on those.
      typeof values === "object" && values !== null
        ? Object.entries(values)
        : [],
    );
  }

  /** Returns true if there is a value with this name. */
  has(name: string): boolean {
    return this.#values.has(name);
  }

  /** Returns the number with this name. */
  number(name: string): number {
    const value = this.#values.get(name);
    if (typeof value === "number") return value;
    throw new TypeError(`${this.#what} has no number "${name}"`);
  }

  /** Returns the text with this name. */
  text(name: string): string {
    const value = this.#values.get(name);
    if (typeof value === "string") return value;
    throw new TypeError(`${this.#what} has no text "${name}"`);
  }

  /** Returns the nested values with this name. */
  values(name: string): Values {
    return new Values(this.#what, this.#values.get(name));
  }
}
