/** The handlers that a program has registered, and the choice of those that get an event. */
import { Pattern, tokensOf } from "../wire/names.ts";
import type { GroupFilter } from "../wire/group_choice.ts";
import type { Handler } from "../types.ts";

// Maximum number of names whose matching patterns are cached.
const MATCHES = 4_096;

/** The handlers of an event name. Immutable: changes create a new one. */
export interface Registration {
  /** All handlers in the order of registration. */
  readonly all: readonly Handler[];
  /** The handlers without a group in the order of registration. */
  readonly handlers: readonly Handler[];
  /** The groups, each of which passes an event to one of its handlers, or `null`. */
  readonly groups: readonly HandlerGroup[] | null;
  /** The place in its group of each handler in `all`, or `null` if it has no group. */
  readonly places: readonly (GroupPlace | null)[];
  /** `true` if no handler uses byte arrays of the data after it has returned. */
  readonly reusesBytes: boolean;
}

/** The handlers of a name in one group. They take turns. */
interface HandlerGroup {
  readonly name: string;
  size: number;
  /** Index of the handler that gets the next event. */
  next: number;
  /** Index of the handler that gets the current event, or -1 if it is not for this group. */
  called: number;
}

/** The place of a handler in its group. */
interface GroupPlace {
  readonly group: HandlerGroup;
  readonly place: number;
}

/** A handler that is registered for a name or a pattern. */
interface Entry {
  readonly name: string;
  readonly pattern: Pattern | null;
  readonly handler: Handler;
  readonly group: string | null;
  readonly reusesBytes: boolean;
  /** The line of the program that has added it, or `null` if it is unknown. */
  readonly addedAt: string | null;
  /** Position in the order of registration. */
  readonly order: number;
}

/**
 * The registered handlers. The table has no limit, because only the program itself adds names.
 */
export class Handlers {
  /** Number of changes so far: caches compare it. */
  version = 0;
  readonly #byName = new Map<string, Set<Entry>>();
  readonly #patterns = new Set<Entry>();
  readonly #registrations = new Map<string, Registration>();
  #count = 0;

  /** Returns the handlers of a name, or `null`. */
  get(name: string): Registration | null {
    const isPlain = this.#patterns.size === 0;
    if (isPlain && !this.#byName.has(name)) return null;
    // Without the prefix, names that look like integers would cluster in the hash table.
    const key = `n:${name}`;
    const known = this.#registrations.get(key);
    if (known) return known;
    const entries = this.#entriesOf(name);
    if (entries.length === 0) return null;
    const registration = registrationOf(entries);
    if (this.#registrations.size >= MATCHES) this.#registrations.clear();
    this.#registrations.set(key, registration);
    return registration;
  }

  /** Returns the line of the program that has added the first handler of a name, if it is known. */
  lineOf(name: string): string | null {
    return this.#entriesOf(name)[0]?.addedAt ?? null;
  }

  /** Returns true if a name has a handler without a group. */
  takesAll(name: string): boolean {
    const registration = this.get(name);
    return registration !== null && registration.handlers.length > 0;
  }

  /**
   * Adds a handler for a name or a pattern. `group` is `null` if it has none. `reusesBytes` is
   * `true` if the handler does not use byte arrays of the data after it has returned. `addedAt` is the
   * line of the program that adds it. Disposing the result removes the handler and calls `removed`.
   *
   * @throws {TypeError} If the pattern is malformed.
   */
  add(
    name: string,
    handler: Handler,
    group: string | null = null,
    removed: () => void = () => {},
    reusesBytes = false,
    addedAt: string | null = null,
  ): Disposable {
    const pattern = Pattern.of(name);
    const order = this.#count++;
    const entry = {
      name,
      pattern,
      handler,
      group,
      reusesBytes,
      addedAt,
      order,
    };
    if (entry.pattern) this.#patterns.add(entry);
    else {
      const known = this.#byName.get(name);
      if (known) known.add(entry);
      else this.#byName.set(name, new Set([entry]));
    }
    this.#changed();
    let done = false;
    return {
      [Symbol.dispose]: (): void => {
        if (done) return;
        done = true;
        this.#remove(entry);
        removed();
      },
    };
  }

  #entriesOf(name: string): readonly Entry[] {
    const own = [...this.#byName.get(name) ?? []];
    if (this.#patterns.size === 0) return own;
    const tokens = tokensOf(name);
    const matching = [...this.#patterns].filter(({ pattern }) =>
      pattern?.matches(tokens)
    );
    if (matching.length === 0) return own;
    return [...own, ...matching].sort((a, b) => a.order - b.order);
  }

  #remove(entry: Entry): void {
    this.#patterns.delete(entry);
    const rest = this.#byName.get(entry.name);
    rest?.delete(entry);
    if (rest?.size === 0) this.#byName.delete(entry.name);
    this.#changed();
  }

  #changed(): void {
    this.version++;
    this.#registrations.clear();
  }
}

function registrationOf(entries: readonly Entry[]): Registration {
  const groups = new Map<string, HandlerGroup>();
  const places = entries.map(({ group: name }) => {
    if (name === null) return null;
    const group = groups.get(name) ?? { name, size: 0, next: 0, called: -1 };
    groups.set(name, group);
    return { group, place: group.size++ };
  });
  const all = entries.map(({ handler }) => handler);
  return {
    all,
    handlers: all.filter((_, at) => places[at] === null),
    groups: groups.size === 0 ? null : [...groups.values()],
    places,
    reusesBytes: entries.every(({ reusesBytes }) => reusesBytes),
  };
}

/**
 * Returns the handlers of an event in the order of registration: those without a group, and the
 * next one of each group that the event is for.
 */
export function chooseHandlers(
  { all, groups, places }: Registration,
  filter: GroupFilter,
): readonly Handler[] {
  for (const group of groups ?? []) {
    const isFor = filter.includes(group.name);
    group.called = isFor ? group.next : -1;
    if (isFor) group.next = (group.next + 1) % group.size;
  }
  return all.filter((_, at) => {
    const place = places[at] ?? null;
    return place === null ? !filter.alone : place.group.called === place.place;
  });
}
