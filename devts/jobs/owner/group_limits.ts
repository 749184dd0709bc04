/**
 * Enforces `perGroup` and `ratePerGroup`. A tenant whose next job exceeds one of them is **held**: it has no turn until
 * that group has room again. Its jobs stay where they are, so a backlog costs no reads or writes meanwhile.
 *
 * Invariant: a group that holds a tenant has a running attempt or a wake, and either releases that tenant.
 */
import type { KeyStore } from "@devts/node/objects/internal";
import { GROUP_RATE, type RateRow, tenantOf } from "../rows.ts";
import type { Entry } from "./entry.ts";
import type { KeysContext } from "./keys.ts";
import { Order } from "./order.ts";
import { RateWindow } from "./rate.ts";

/** A group with running or recent attempts. It stays in memory, also in a long queue. */
interface Group {
  readonly name: string;
  running: number;
  starts: RateWindow | null;
  /** The next review of `starts`. */
  wake: Wake | null;
  /** The tenants that wait for it. Those with another name share a key with it. */
  held: Set<string> | null;
}

interface Wake {
  readonly group: Group;
  /** The time, in ms since 1970. */
  readonly number: number;
}

/** The limits of all groups of a queue. The name "" has none. */
export class GroupLimits {
  readonly wakes = new Order<Wake>({
    rankOf: () => 0,
    compare: (a, b) => a.number - b.number,
    has: (wake) => wake.group.wake === wake,
  });
  readonly #all = new Map<string, Group>();
  readonly #store: KeyStore;
  readonly #release: (tenant: string) => void;
  readonly #context: KeysContext;
  readonly #isOn: boolean;

  constructor(
    store: KeyStore,
    release: (tenant: string) => void,
    context: KeysContext,
  ) {
    const { perGroup, ratePerGroup } = context.rules;
    this.#store = store;
    this.#release = release;
    this.#context = context;
    this.#isOn = perGroup < Infinity || ratePerGroup !== null;
  }

  /** Returns the group for which the attempts of a job count. */
  of(entry: Entry): string {
    return this.#isOn ? tenantOf(entry) : "";
  }

  /** Continues with the stored attempts of a group. */
  restoreRate(name: string): void {
    const group = this.#get(name);
    this.#openWindow(group, this.#store.get<RateRow>(GROUP_RATE + name) ?? []);
    this.#review(group, this.#context.wallClock());
  }

  /** Returns true if `perGroup` lets a job start. */
  hasSlot(entry: Entry): boolean {
    const running = this.#all.get(this.of(entry))?.running ?? 0;
    return running < this.#context.rules.perGroup;
  }

  /** Returns true if a job must wait. Its tenant is then released once that may have changed. */
  holds(entry: Entry): boolean {
    const group = this.#isOn && this.#all.get(this.of(entry));
    if (!group) return false;
    const { starts } = group;
    const isSpent = starts && starts.room(this.#context.wallClock()) <= 0;
    if (!isSpent && this.hasSlot(entry)) return false;
    if (isSpent) this.#setWake(group, starts.nextRoom);
    (group.held ??= new Set()).add(entry.tenant ?? "");
    return true;
  }

  /** Counts an attempt that starts, with `change` 1, or ends, with -1. */
  countRunning(name: string, change: 1 | -1): void {
    if (name === "") return;
    const group = this.#get(name);
    group.running += change;
    if (change < 0) this.#relax(group);
  }

  /** Counts an attempt for `ratePerGroup`. */
  countStart(entry: Entry, now: number): void {
    if (!this.#context.rules.ratePerGroup || this.of(entry) === "") return;
    const group = this.#get(this.of(entry));
    if (!group.starts) this.#openWindow(group, []);
    group.starts?.add(1, now);
    if (!group.wake) this.#review(group, now);
  }

  /** Reviews the groups whose time has come. */
  advance(now: number): void {
    const { wakes } = this;
    for (let one = wakes.first; one && one.number <= now; one = wakes.first) {
      this.#review(one.group, now);
    }
  }

  /** Reviews all groups, after the clock has stepped back. */
  reviewAll(now: number): void {
    for (const group of this.#all.values()) this.#review(group, now);
  }

  /** Forgets the attempts of the groups that wake first, until at most `max` have any. */
  limitRates(max: number): void {
    const { wakes } = this;
    for (let one = wakes.first; one && wakes.length > max; one = wakes.first) {
      one.group.starts = null;
      this.#review(one.group, 0);
    }
  }

  #review(group: Group, now: number): void {
    group.starts?.room(now);
    this.#setWake(group, group.starts?.expiry ?? Infinity);
    if (!group.wake) {
      group.starts = null;
      this.#store.delete(GROUP_RATE + group.name);
    }
    this.#relax(group);
  }

  /** Lets the tenants that wait for a group try again, and forgets the group if it is idle. */
  #relax(group: Group): void {
    group.held?.forEach((tenant) => this.#release(tenant));
    group.held = null;
    if (group.running === 0 && !group.starts) this.#all.delete(group.name);
  }

  #get(name: string): Group {
    const group = this.#all.get(name) ??
      { name, running: 0, starts: null, wake: null, held: null };
    this.#all.set(name, group);
    return group;
  }

  #setWake(group: Group, at: number): void {
    if (group.wake) this.wakes.forget();
    group.wake = at < Infinity ? { group, number: at } : null;
    if (group.wake) this.wakes.add(group.wake);
  }

  #openWindow(group: Group, row: RateRow): void {
    const { rules: { ratePerGroup: rate }, wallClock } = this.#context;
    group.starts = rate && new RateWindow(row, {
      rate,
      wallClock,
      isEvictable: false,
      committed: () => this.#store.committed(),
      save: (row) => {
        if (group.starts) this.#store.set(GROUP_RATE + group.name, row);
      },
    });
  }
}
