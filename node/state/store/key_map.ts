/** Prefix of keys that begin with a digit or with this character. */
const PREFIX = "\0";
const ZERO = 48;
const NINE = 57;

/**
 * A map whose keys other nodes may choose. V8 hashes a text of digits as its number, so such
 * keys can be chosen to collide: 50,000 of them took 17 s in a plain `Map`. With a prefix, they
 * are hashed like other texts.
 */
export class KeyMap<V> implements ReadonlyMap<string, V> {
  readonly #values = new Map<string, V>();

  constructor(entries: Iterable<readonly [string, V]> = []) {
    for (const [key, value] of entries) this.set(key, value);
  }

  get size(): number {
    return this.#values.size;
  }

  get(key: string): V | undefined {
    return this.#values.get(toMapKey(key));
  }

  has(key: string): boolean {
    return this.#values.has(toMapKey(key));
  }

  set(key: string, value: V): void {
    this.#values.set(toMapKey(key), value);
  }

  delete(key: string): boolean {
    return this.#values.delete(toMapKey(key));
  }

  clear(): void {
    this.#values.clear();
  }

  values(): MapIterator<V> {
    return this.#values.values();
  }

  *keys(): Generator<string, undefined> {
    for (const key of this.#values.keys()) yield fromMapKey(key);
    return undefined;
  }

  *entries(): Generator<[string, V], undefined> {
    for (const [key, value] of this.#values) yield [fromMapKey(key), value];
    return undefined;
  }

  [Symbol.iterator](): Generator<[string, V], undefined> {
    return this.entries();
  }

  forEach(callback: (value: V, key: string, map: this) => void): void {
    for (const [key, value] of this.entries()) callback(value, key, this);
  }
}

/** Returns the key under which a `Map` holds a text that other nodes may choose. */
export function toMapKey(key: string): string {
  const first = key.charCodeAt(0);
  return first >= ZERO && first <= NINE || first === 0 ? PREFIX + key : key;
}

/** Returns the text of a key that `toMapKey` returned. */
export function fromMapKey(key: string): string {
  return key.charCodeAt(0) === 0 ? key.slice(1) : key;
}
