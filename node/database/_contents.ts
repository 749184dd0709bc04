/** The contents of a database in memory, with the rules of the schema in PostgreSQL. A copy is a backup or a replica. */
import { observer } from "../objects/invariants/observer.ts";
import { PREFIX } from "../coordination/keys.ts";
import type { ChangeResult, Register } from "../coordination/registers.ts";
import {
  compareVersions,
  NO_VERSION,
} from "../objects/wire/object_versions.ts";
import {
  type Answer,
  type Head,
  type KeyHead,
  RESULT,
  type Row,
  type Selected,
  type Selection,
  type SentChange,
} from "../objects/wire/replica.ts";
import {
  isInRange,
  NO_BYTES,
  takeSelected,
} from "../objects/replica/selection.ts";
import { compareText } from "../storage/sorted_rows.ts";
import type { Heartbeat } from "./backend.ts";
import type { Attached, AttachRequest, Stamp } from "./instance.ts";

/** A rule of the schema that a test breaks. */
export type SchemaFault =
  | "checks no fences"
  | "checks no stamps"
  | "checks no receipts"
  | "searches without a commit"
  | "raises no versions"
  | "keeps its mark when a fence changes"
  | "renews leases without a commit";

/** The error of a refused stamp. */
export class RefusalError extends Error {}

/** A partition of a feature. */
export class Partition {
  epoch = 0;
  holder = "";
  /** An entry is replaced, and never changed. */
  keys = new Map<
    string,
    { readonly head: Head; readonly rows: ReadonlyMap<string, Uint8Array> }
  >();
  readonly #pieces = new Map<string, Row[]>();

  apply({ key, from, head, rows, piece, isLast }: SentChange): Answer<true> {
    const all = [...piece > 0 ? this.#pieces.get(key) ?? [] : [], ...rows];
    this.#pieces.set(key, isLast ? [] : all);
    const old = this.keys.get(key);
    const version = old?.head.version ?? NO_VERSION;
    if (!isLast || compareVersions(version, head.version) >= 0) {
      return { ok: true };
    }
    const order = from ? compareVersions(version, from) : 0;
    if (order < 0 || order > 0 && version[0] !== head.version[0]) {
      return "behind";
    }
    const stored = new Map(from ? old?.rows : []);
    for (const [name, value] of all) {
      if (value) stored.set(name, value.slice());
      else stored.delete(name);
    }
    observer?.applied(key, version, head.version);
    this.keys.set(key, { head, rows: stored });
    return { ok: true };
  }

  select(key: string, selection: Selection): Selected {
    const rows = this.keys.get(key)?.rows;
    const range = "from" in selection ? selection : null;
    const names = "names" in selection
      ? selection.names
      : [...rows?.keys() ?? []].filter((name) => isInRange(name, selection))
        .sort((a, b) =>
          selection.isReversed ? compareText(b, a) : compareText(a, b)
        );
    const taken = takeSelected(range?.limit ?? Infinity, selection.maxBytes);
    const isComplete = names.every((name) =>
      taken.add([name, range?.isNamesOnly ? NO_BYTES : rows?.get(name) ?? null])
    );
    return { rows: taken.rows, isComplete };
  }

  keysWithResults(after: string): string[] {
    return [...this.keys].filter(([key, { rows }]) =>
      compareText(key, after) > 0 &&
      rows.keys().some((name) => name[0] === RESULT)
    ).map(([key]) => key);
  }

  get heads(): KeyHead[] {
    return Array.from(this.keys, ([key, { head }]): KeyHead => [key, head])
      .sort(([a], [b]) => compareText(a, b));
  }

  copy(): Partition {
    const { epoch, holder, keys } = this;
    return Object.assign(new Partition(), {
      epoch,
      holder,
      keys: new Map(keys),
    });
  }
}

/** The tables of one instance. */
export class Contents {
  readonly members = new Map<string, Omit<Heartbeat, "age"> & { at: number }>();
  /** Changes with any fence. */
  mark = "first";
  readonly #faults: ReadonlySet<SchemaFault>;
  readonly #partitions = new Map<string, Partition>();
  #registers = new Map<string, Register>();
  #receipts = new Map<string, number>();
  #version = 0;
  #instance = { number: 0, lost: 0, lostAt: 0 };
  /** `true` until a node attaches. */
  #isNew = true;

  constructor(faults: ReadonlySet<SchemaFault>) {
    this.#faults = faults;
  }

  /** Returns another instance with all commits so far. */
  copy(): Contents {
    const copy = new Contents(this.#faults);
    for (const [id, one] of this.#partitions) {
      copy.#partitions.set(id, one.copy());
    }
    copy.#registers = new Map(this.#registers);
    copy.#receipts = new Map(this.#receipts);
    copy.mark = this.mark;
    copy.#version = this.#version;
    copy.#instance = this.#instance;
    return copy;
  }

  /** @throws {RefusalError} If the statement is meant for another instance. */
  check({ instance, run, receipt }: Stamp): void {
    const lane = `${run} ${receipt?.lane}`;
    const stored = this.#receipts.get(lane) ?? 0;
    const isBehind = [receipt, receipt?.previous].some((row) =>
      row && (this.#receipts.get(`${run} ${row.lane}`) ?? 0) < row.last
    );
    const isOther = this.#isNew || instance !== this.#instance.number ||
      isBehind && !this.#faults.has("checks no receipts");
    if (isOther && !this.#faults.has("checks no stamps")) {
      throw new RefusalError("it is another instance");
    }
    if (receipt) this.#receipts.set(lane, Math.max(stored, receipt.n));
    if (receipt?.obsolete) this.#receipts.delete(`${run} ${receipt.obsolete}`);
  }

  /** `now` is the time by the clock of the database, in ms. */
  attach({ run, known, receipts, time }: AttachRequest, now: number): Attached {
    const old = this.#instance;
    const isNew = this.#isNew;
    const lacksReceipt = !this.#faults.has("checks no receipts") &&
      Object.entries(receipts).some(([lane, n]) =>
        n > (this.#receipts.get(`${run} ${lane}`) ?? 0)
      );
    const hasLost = known > 0 && old.lost <= known &&
      (old.number < known || lacksReceipt);
    if (isNew || hasLost) {
      const last = Math.max(this.#version, old.number, known);
      const byClock = Math.floor(1_000 * Math.max(now, time));
      const number = byClock > last ? byClock : last + 10_000_000;
      if (!this.#faults.has("raises no versions")) this.#version = number;
      this.#instance = hasLost
        ? { number, lost: number, lostAt: now }
        : { ...old, number };
      this.#isNew = false;
      if (hasLost) this.#void();
    }
    const { number, lost, lostAt } = this.#instance;
    const cause = old.number === 0 ? "first" : "restart";
    return { number, cause, isNew, lost, lossAge: Math.abs(now - lostAt) };
  }

  partitionsOf(name: string): Partition[] {
    return [...this.#partitions].filter(([id]) => id.startsWith(`${name} `))
      .map(([, partition]) => partition);
  }

  partition(id: string): Partition {
    const partition = this.#partitions.get(id) ?? new Partition();
    this.#partitions.set(id, partition);
    return partition;
  }

  /** `id` is the name of a feature, a space and a key. */
  read(id: string): Register {
    const floor = Math.min(this.#instance.lost, this.#version);
    return this.#registers.get(id) ?? { value: null, version: floor };
  }

  change(id: string, since: number, value: Uint8Array | null): ChangeResult {
    const isMade = this.read(id).version <= since;
    if (isMade) this.#registers.set(id, { value, version: ++this.#version });
    return { ...this.read(id), isMade };
  }

  #void(): void {
    for (const partition of this.#partitions.values()) partition.holder = "";
    for (const [id, { value }] of this.#registers) {
      const isSession = id.includes(` ${PREFIX.session}`);
      this.#registers.set(id, {
        value: isSession ? null : value,
        version: this.#version,
      });
    }
  }
}
