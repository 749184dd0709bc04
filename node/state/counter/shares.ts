/**
 * The shares that nodes hold of bounded counters.
 *
 * Each node writes two kinds of rows, and no other node changes them:
 *
 * - For each counter, the amounts that it added, took, and gave to each other node.
 * - Its claim: the list of nodes among which the limit was divided when it first used the
 *   counters. So the shares stay as they are if the program later passes another list. The claim
 *   also names the nodes that never run again, and who has their shares now.
 *
 * If nodes that had not met divided the limit by different lists, their claims add up to more
 * than the limit. Then a node keeps the surplus back from its own share. All of them do, and the
 * amount that is left gets free as one node gathers the shares of the others: so the nodes
 * together never take more than there is.
 */
import { KeyMap } from "../store/key_map.ts";

/** Separates the key of a counter from the id of a node. */
const SEPARATOR = "\n";
/** Stands for the key in rows with claims. */
const CLAIMS = "\x01claims";
/** Follows the id of a node that holds shares again after another one has taken over its own. */
const AGAIN = "\x01";

/** Amounts that a node has added to a counter, taken from it and given to other nodes. */
export interface Row {
  readonly added: number;
  readonly taken: number;
  /** The amount that it gave to each other node. */
  readonly given: ReadonlyMap<string, number>;
}

const EMPTY: Row = { added: 0, taken: 0, given: new Map() };

/** The declaration of a node about the shares of all counters. */
export interface Claim {
  /** The nodes among which the limit is divided. */
  readonly replicas: readonly string[];
  /** The holders whose shares have been taken over, with those who have them now. */
  readonly heirs: ReadonlyMap<string, string>;
}

/** Computes who holds which part of a counter. */
export class Shares {
  readonly limit: number;
  /** The list of the program, for nodes without a claim while this node has none either. */
  readonly #replicas: readonly string[];
  readonly #self: string;
  /** The rows of all nodes, by key and node. */
  readonly #rows = new KeyMap<Map<string, Row>>();
  readonly #claims = new Map<string, Claim>();
  readonly #heirs = new Map<string, string>();
  /** The share of the limit that each node holds at first; `null` after a claim has changed. */
  #first: ReadonlyMap<string, number> | null = null;
  /** The amount by which these shares exceed the limit; `null` after a claim has changed. */
  #surplus: number | null = null;

  constructor(self: string, limit: number, replicas: readonly string[]) {
    this.#self = self;
    this.limit = limit;
    this.#replicas = [...new Set(replicas)];
  }

  /** Reads a row that was written or removed on any node. */
  index(name: string, value: unknown): void {
    const key = keyOf(name);
    const node = name.slice(key.length + SEPARATOR.length);
    if (key === CLAIMS) return this.#indexClaim(node, value);
    const rows = this.#rows.get(key) ?? new Map<string, Row>();
    if (value === undefined) rows.delete(node);
    else rows.set(node, rowOf(value));
    if (rows.size === 0) this.#rows.delete(key);
    else this.#rows.set(key, rows);
  }

  #indexClaim(node: string, value: unknown): void {
    const claim = claimOf(value);
    if (claim) this.#claims.set(node, claim);
    else this.#claims.delete(node);
    this.#first = null;
    this.#surplus = null;
    this.#heirs.clear();
    for (const { heirs } of this.#claims.values()) {
      for (const [holder, heir] of heirs) {
        const other = this.#heirs.get(holder);
        // Callers with different lists may name two heirs. All nodes choose the same one.
        if (other === undefined || heir < other) this.#heirs.set(holder, heir);
      }
    }
  }

  /** Returns the claim of a node. */
  claimOf(node: string): Claim | undefined {
    return this.#claims.get(node);
  }

  /** The list that this node uses: its own, that of another node, or that of the program. */
  get replicas(): readonly string[] {
    const own = this.#claims.get(this.#self);
    if (own) return own.replicas;
    const [first] = [...this.#claims.keys()].sort();
    const claim = first === undefined ? undefined : this.#claims.get(first);
    return claim?.replicas ?? this.#replicas;
  }

  /** The nodes with a share of the limit that no other node has taken over. */
  get holders(): string[] {
    return [...this.#shares].filter(([id, share]) =>
      share > 0 && !this.#heirs.has(id)
    ).map(([id]) => id);
  }

  /** Returns true if a node may hold a part of some counter. */
  isHolder(node: string): boolean {
    const holder = this.holderOf(node);
    if ((this.#shares.get(holder) ?? 0) > 0) return true;
    return this.#rows.values().some((rows) =>
      rows.has(holder) || rows.values().some(({ given }) => given.has(holder))
    );
  }

  /** Returns the name under which a node holds shares now. */
  holderOf(node: string): string {
    let holder = node;
    while (this.#heirs.has(holder)) holder += AGAIN;
    return holder;
  }

  /** Returns the amount of a counter that is left: 0 if more than a lower limit was taken before. */
  left(key: string): number {
    let left = this.limit;
    for (const { added, taken } of this.#rows.get(key)?.values() ?? []) {
      left += added - taken;
    }
    return Math.max(0, left);
  }

  /** Returns the amount that one node ever gave to another one. */
  given(key: string, from: string, to: string): number {
    const row = this.#rows.get(key)?.get(this.holderOf(from));
    return row?.given.get(this.holderOf(to)) ?? 0;
  }

  /**
   * Returns the share of each node, by what this node knows.
   *
   * @param own The row of this node, which may wait for the storage.
   */
  of(key: string, own: Row): Holdings {
    const self = this.holderOf(this.#self);
    const shares = new Map(this.#shares);
    const add = (holder: string, amount: number): void =>
      void shares.set(holder, (shares.get(holder) ?? 0) + amount);
    const count = ({ added, taken, given }: Row, holder: string): void => {
      add(holder, added - taken);
      for (const [to, amount] of given) {
        add(holder, -amount);
        add(to, amount);
      }
    };
    count(own, self);
    this.#rows.get(key)?.forEach((row, holder) => {
      if (holder !== self) count(row, holder);
    });
    for (const holder of this.#heirs.keys()) {
      add(this.#heirOf(holder), shares.get(holder) ?? 0);
      shares.delete(holder);
    }
    let surplus = this.#surplus ??= this.#sumOfSurplus();
    for (const [holder, share] of shares) {
      // A row without a claim, as 0.2.0 stored it, took that by another list, or a gift to it has not arrived here yet.
      if (holder !== self && share < 0) surplus -= share;
    }
    const of = (node: string): number => shares.get(this.holderOf(node)) ?? 0;
    return { own: shares.get(self) ?? 0, surplus, of };
  }

  /** Returns who has the share of a holder now. */
  #heirOf(holder: string): string {
    let heir = holder;
    // Malformed claims may name each other.
    for (let steps = this.#heirs.size; steps > 0; steps--) {
      heir = this.#heirs.get(heir) ?? heir;
    }
    return heir;
  }

  get #shares(): ReadonlyMap<string, number> {
    if (this.#first) return this.#first;
    const { replicas } = this;
    const ids = new Set([...replicas, ...this.#claims.keys()]);
    const first = new Map<string, number>();
    for (const id of ids) {
      const list = this.#claims.get(id)?.replicas ?? replicas;
      first.set(id, shareOf(this.limit, list, id));
    }
    return this.#first = first;
  }

  #sumOfSurplus(): number {
    let sum = -this.limit;
    for (const share of this.#shares.values()) sum += share;
    return Math.max(0, sum);
  }
}

/** The shares of one counter. */
export interface Holdings {
  /** The share of this node, which it can give away. */
  readonly own: number;
  /** The part of its share that it must not take, as it is there by contradicting lists only. */
  readonly surplus: number;
  /** Returns the share of a node. */
  of(node: string): number;
}

/** Returns the name of the row of a counter, or of the claim without a key. */
export function rowKey(node: string, key = CLAIMS): string {
  return `${key}${SEPARATOR}${node}`;
}

/** Returns the key of the counter that a row belongs to. */
export function keyOf(rowKey: string): string {
  return rowKey.slice(0, Math.max(0, rowKey.lastIndexOf(SEPARATOR)));
}

/** Reads a row. Malformed parts, which other nodes may have written, count as zero. */
export function rowOf(value: unknown): Row {
  if (!Array.isArray(value)) return EMPTY;
  const [added, taken, ...pairs]: unknown[] = value;
  const given = new Map<string, number>();
  for (let i = 0; i + 1 < pairs.length; i += 2) {
    given.set(String(pairs[i]), amountOf(pairs[i + 1]));
  }
  return { added: amountOf(added), taken: amountOf(taken), given };
}

/** Returns the value of a row. */
export function valueOfRow({ added, taken, given }: Row): unknown {
  return [added, taken, ...[...given].flat()];
}

/** Returns the value of a claim. */
export function valueOfClaim({ replicas, heirs }: Claim): unknown {
  return { replicas, heirs: [...heirs].flat() };
}

function claimOf(value: unknown): Claim | null {
  const isClaim = typeof value === "object" && value !== null &&
    !Array.isArray(value);
  if (!isClaim) return null;
  const replicas = "replicas" in value ? textsOf(value.replicas) : [];
  const names = "heirs" in value ? textsOf(value.heirs) : [];
  const heirs = new Map<string, string>();
  for (let i = 0; i + 1 < names.length; i += 2) {
    heirs.set(names[i] ?? "", names[i + 1] ?? "");
  }
  return { replicas, heirs };
}

function textsOf(value: unknown): string[] {
  return Array.isArray(value) ? value.map(String) : [];
}

function amountOf(value: unknown): number {
  return isAmount(value) ? value : 0;
}

/** Returns true if a value is an integer of 1 or more. */
export function isAmount(value: unknown): value is number {
  return Number.isSafeInteger(value) && Number(value) >= 1;
}

/** Returns the share of a node if a limit is divided among a list, as on all nodes. */
function shareOf(
  limit: number,
  list: readonly string[],
  id: string,
): number {
  const ids = [...new Set(list)].sort();
  const place = ids.indexOf(id);
  if (place < 0) return 0;
  return Math.floor(limit / ids.length) + (place < limit % ids.length ? 1 : 0);
}
