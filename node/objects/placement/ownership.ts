/**
 * Decides which partitions this node owns. It claims those whose owner is gone, repairs their copies,
 * makes new copies for hosts that are gone, and hands partitions over at the end.
 *
 * A claim is always safe: the hosts with the copies decide who may write. So nodes need not agree on
 * who is alive.
 */
import { pause } from "@devts/routing/clock";
import type { Scope } from "../../behaviours/scope.ts";
import { Sleep } from "../../common/sleep.ts";
import { settledWithin } from "../../drainer.ts";
import { LEAVING, PING, Use } from "../wire/object_messages.ts";
import type { DiskReplica } from "../replica/disk_replica.ts";
import type { ObjectCounts } from "../counters.ts";
import type { Exchange, ExchangeEvents } from "../wire/exchange.ts";
import { Liveness, type LivenessFollower } from "./liveness.ts";
import type { OwnerClock } from "../replication/owner_clock.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import { isOk } from "../wire/replica.ts";
import { type Hosts, isMajority, OutageError } from "../replication/quorum.ts";
import type { SharedTable } from "./shared_table.ts";
import {
  claimedEntry,
  nodeOf,
  type ObjectTable,
  type PartitionEntry,
  placement,
  stoppedEntry,
  withMadeCopies,
  withPartitions,
} from "./table.ts";

/** Pause before a partition is repaired or offered again after a failure, in ms. */
const RETRY = 1_000;
/** Interval at which partitions are checked, in ms, and the one while nothing happens. */
const TICK = 100;
const CALM_TICK = 1_000;
/** Interval at which a host that knows of no work looks for some in the whole table, in ms. */
const LOOK = 10_000;
/** Time that each further copy waits before it claims a partition, in ms. */
const CLAIM_DELAY = 2_000;
/** Time for which a host leaves a partition to a member that has taken it, even if that seems to hang, in ms. */
const RECLAIM_DELAY = 60_000;
/** Time after the start in which the node learns which others are there, in ms. */
export const START_DELAY = 1_000;
/** Time after which copies that are being made are given up if most do not answer, in ms. */
const NEXT_DELAY = 2_000;
/** Maximum number of partitions that are repaired or moved at the same time. */
const MAX_BUSY = 16;
/** Number of them from which on no further one is moved, as repairs are more urgent. */
const MAX_MOVING = 8;
/** Interval at which a node that drains looks for other owners, and for nodes that need it, in ms. */
const CHECK = 20;
/** Time in which the others must agree on what a closing node has handed over, in ms. */
const ANNOUNCE_TIME = 400;
/** Interval at which old copies are deleted, in ms. */
const DROP_INTERVAL = 60_000;

/** Times that tests make shorter. */
export interface OwnershipTimes {
  /** Time without changes of the members before partitions move to balance the load, in ms. */
  readonly calm: number;
  /** Time after which a host that is away gets its copies replaced, in ms. */
  readonly away: number;
  /** Time for which a closing node waits for running calls, in ms. */
  readonly handOver: number;
}

/** What an {@linkcode Ownership} needs. */
export interface OwnershipContext {
  readonly scope: Scope<ExchangeEvents>;
  readonly exchange: Exchange;
  readonly table: SharedTable;
  readonly ownerClock: OwnerClock;
  /** This host, and its copies. */
  readonly self: string;
  readonly copies: DiskReplica;
  readonly times: OwnershipTimes;
  /** Time after which an unused object leaves memory, in ms. */
  readonly idle: number;
  /** `true` if keys go on without the data of lost disks. */
  readonly acceptsLoss: boolean;
  readonly counters: ObjectCounts;
  /** The partitions that this node owns. */
  readonly owned: Map<number, OwnedPartition>;
}

/** The host, as its ownership uses it. */
export interface PartitionHost {
  /** Adds this host to the table, and founds it with the first ones. */
  join(): Promise<void>;
  /** Opens a partition that this node owns from now on. */
  openPartition(
    partition: number,
    epoch: number,
    hosts: Hosts,
    isFree: boolean,
  ): OwnedPartition;
  /** This node has lost a partition, or handed it over. */
  ended(partition: number): void;
}

/** The partitions that this node owns. */
export class Ownership implements LivenessFollower {
  readonly owned: Map<number, OwnedPartition>;
  readonly liveness: Liveness;
  /** The time of the last tick. */
  readonly ticks: { now: number };
  /** `true` once other hosts should own the partitions, as the behaviour ends. */
  isClosing = false;
  /** `true` once this host may join the table. If others remove it, it joins again. */
  mayJoin = false;
  readonly #host: PartitionHost;
  readonly #context: OwnershipContext;
  readonly #started: number;
  /** Since when partitions have no owner that answers. */
  readonly #vacant = new Map<number, number>();
  /** When others have taken partitions from this host. */
  readonly #taken = new Map<number, number>();
  /** The hosts that answer. */
  #alive: ReadonlySet<string>;
  /** Since when hosts are away, and most of `next` of a partition. */
  readonly #away = new Map<string, number>();
  readonly #stuck = new Map<number, number>();
  #restless: number;
  /** The pause until the next tick. A change of the members or of the table ends it. */
  readonly #sleep = new Sleep();
  /** Time of the next look at the whole table, unless there is work before. */
  #lookAt = 0;
  #isClaiming = false;
  /** `true` once methods that run get little time, as the behaviour ends. */
  #isUrgent = false;
  /** Partitions that are being handed over, as the behaviour ends. */
  readonly #leaving = new Map<OwnedPartition, Promise<void>>();
  /** Those of them that no other host can own now. */
  readonly #kept = new Set<OwnedPartition>();
  /** Other nodes that drain, and whether they still use objects. */
  readonly #draining = new Map<string, boolean>();
  #isBalancing = false;
  /** Partitions that have stopped, until the table says so. */
  readonly #stopped = new Set<number>();
  /** Partitions that other owners have given to this host, until the promise is stored. */
  readonly #accepting = new Set<number>();
  #wanted: {
    readonly number: number;
    readonly hosts: readonly (readonly string[] | null)[];
  } = { number: -1, hosts: [] };

  constructor(host: PartitionHost, context: OwnershipContext) {
    this.owned = context.owned;
    this.#host = host;
    this.#context = context;
    this.#alive = new Set([context.self]);
    this.#started = this.#restless = context.scope.clock.now();
    this.ticks = { now: this.#started };
    const { scope, exchange } = context;
    this.liveness = new Liveness(scope, exchange, this);
    exchange.on(
      PING,
      (reader) => this.isClosing && reader.done ? null : () => {},
    );
    exchange.on(LEAVING, (reader, from) => {
      const use = reader.u8();
      if (use === Use.begun) this.#draining.delete(from);
      else if (scope.members.has(from)) {
        this.#draining.set(from, use === Use.ending);
      }
      return null;
    });
    scope.onSystem("join", ({ id }) => this.#draining.delete(id));
    scope.onSystem("leave", ({ member }) => this.#draining.delete(member.id));
  }

  /** Returns true if a host answers. */
  isAlive(host: string): boolean {
    return this.#alive.has(host);
  }

  /** Follows changes of the members and of the table until the behaviour ends. */
  async run(): Promise<void> {
    const { scope, copies, table, ownerClock } = this.#context;
    const { clock, signal } = scope;
    let dropped = clock.now();
    for (let round = 0; !signal.aborted; round++) {
      const now = this.ticks.now = clock.now();
      ownerClock.check();
      const isIdle = this.#isIdle;
      if (!isIdle || now >= this.#lookAt) {
        // The first idle tick may be the first one without changes of the members for long enough.
        this.#lookAt = isIdle ? now + LOOK : 0;
        this.check();
        this.#balance().catch((error) => this.#failed(error));
        if (round % 10 === 0) this.#clean(now - this.#context.idle);
      }
      if (now - dropped > DROP_INTERVAL && table.current) {
        dropped = now;
        this.#dropOld(copies).catch((error) => this.#failed(error));
      }
      await this.#sleep.take(clock, isIdle ? CALM_TICK : TICK, signal);
    }
  }

  /** Lets objects leave memory that were not used since a time. */
  #clean(before: number): void {
    for (const partition of this.owned.values()) {
      partition.clean(before).catch((error) => this.#failed(error));
    }
  }

  /** Returns true if no partition needs anything, and no object is in memory. */
  get #isIdle(): boolean {
    const { counters, times, scope } = this.#context;
    if (counters.partitionsWithoutOwner > 0) return false;
    if (scope.clock.now() - this.#restless <= times.calm + TICK) return false;
    for (const own of this.owned.values()) {
      const { isOpen, isLost, next } = own.quorum;
      const isIdle = own.size === 0 && isOpen && !isLost && !own.isBusy &&
        next === null && !own.needsRepair;
      if (!isIdle) return false;
    }
    return true;
  }

  /** Applies a new table. */
  follow({ partitions }: ObjectTable): void {
    const { self } = this.#context;
    this.#lookAt = 0;
    this.#sleep.wake();
    this.#look();
    for (const [n, own] of this.owned) {
      const entry = partitions[n];
      if (entry?.owner !== self || entry.epoch !== own.quorum.epoch) {
        this.lose(n);
      } else if (!isSame(own.quorum, entry)) own.configure(entry);
    }
    this.check();
  }

  changed(): void {
    this.#restless = this.#context.scope.clock.now();
    this.#lookAt = 0;
    this.#sleep.wake();
    this.#look();
    for (const own of this.owned.values()) own.catchUp();
    this.check();
  }

  /** Ends the ownership of a partition. */
  lose(partition: number): void {
    const own = this.owned.get(partition);
    if (!own) return;
    this.owned.delete(partition);
    this.#lookAt = 0;
    own.lose();
    if (!this.#stopped.has(partition)) {
      this.#context.counters.lost++;
      this.#taken.set(partition, this.#context.scope.clock.now());
    }
    this.#host.ended(partition);
  }

  /** Claims partitions that need an owner, and opens those that were claimed. */
  check(): void {
    const { current } = this.#context.table;
    if (!current) return;
    if (this.#isUrgent) return this.#decline(current);
    for (const [n, own] of this.owned) {
      if (own.quorum.isLost) this.lose(n);
      else own.quorum.seal();
    }
    this.#accept(current);
    const claims = this.#claims(current);
    if (claims.length === 0 || this.#isClaiming) return;
    this.#isClaiming = true;
    this.#claim(claims).catch((error) => this.#failed(error))
      .finally(() => this.#isClaiming = false);
  }

  /**
   * Hands all partitions over once their methods have returned. Those that no other host can own stay
   * usable until `close`. Resolves once the methods that ran have returned.
   */
  async drain(): Promise<void> {
    const { clock, signal } = this.#context.scope;
    this.#leave();
    // Other nodes may never stop calling the keys that stay here.
    const isBusy = (own: OwnedPartition): boolean => !this.#kept.has(own);
    while (!this.#isUrgent && this.owned.values().some(isBusy)) {
      await pause(clock, CHECK, signal);
    }
  }

  /**
   * Hands all partitions over. Methods that run get some time to return. After `drain`, this host first
   * waits for others that drain and still use objects, if they need its copies.
   */
  async close(): Promise<void> {
    const { times: { handOver }, scope: { clock, signal } } = this.#context;
    if (this.isClosing && !this.#isUrgent) {
      while (!signal.aborted && this.#isNeeded) {
        await pause(clock, CHECK, signal);
      }
    }
    this.#isUrgent = true;
    this.#leave();
    const all = Promise.allSettled(this.#leaving.values());
    await settledWithin(clock, all, handOver + ANNOUNCE_TIME);
  }

  /** Returns true if others that drain use objects, and too few hosts with the same copies stay. */
  get #isNeeded(): boolean {
    const { self, table } = this.#context;
    if (!this.#draining.values().some(Boolean)) return false;
    const stays = (host: string): boolean =>
      this.isAlive(host) && this.#stays(host);
    return table.current?.partitions.some(({ copies, next }) =>
      [copies, next ?? []].some((hosts) =>
        hosts.includes(self) && !isMajority(hosts, stays)
      )
    ) === true;
  }

  #leave(): void {
    if (this.isClosing) return;
    this.isClosing = true;
    for (const own of this.owned.values()) this.#handOver(own);
  }

  /** Gives a partition to another host, as this one leaves. */
  #handOver(own: OwnedPartition): void {
    const leave = async (): Promise<void> => {
      const heir = await this.#stop(own);
      const isOnly = this.#context.table.current?.hosts.length === 1;
      // If all others leave, too, they can no longer agree on it.
      const isLast = !this.#alive.values().some((host) => this.#stays(host));
      if (isOnly || !isLast) await this.#give(own, heir);
    };
    const left = leave().catch((error) => this.#failed(error)).finally(() => {
      this.#leaving.delete(own);
      this.#kept.delete(own);
    });
    this.#leaving.set(own, left);
  }

  /**
   * Takes no more calls of a partition once its methods have returned and another host can own it. Until
   * then, its keys can be used. Resolves to that host, or to an empty text if there is none at the end.
   */
  async #stop(own: OwnedPartition): Promise<string> {
    const { times: { handOver }, scope: { clock, signal } } = this.#context;
    const isUrgent = (): boolean =>
      this.#isUrgent || own.quorum.isLost || signal.aborted;
    for (;;) {
      await own.returned(isUrgent);
      let heir = await this.#heirOf(own);
      while (heir === "" && !isUrgent()) {
        this.#kept.add(own);
        await pause(clock, CHECK, signal);
        heir = await this.#heirOf(own);
      }
      this.#kept.delete(own);
      const isDone = await own.close(handOver);
      // Other methods may have begun that take long, or the other host drains, too.
      const stays = heir !== "" && this.#stays(heir);
      if (isUrgent() || stays && (isDone || !own.isRunning)) {
        return stays ? heir : "";
      }
      own.reopen();
    }
  }

  /** Gives up partitions that this host got just before it began to close, or meanwhile. */
  #decline({ partitions }: ObjectTable): void {
    const { self, table, scope } = this.#context;
    const isDeclined = ({ owner }: PartitionEntry, n: number): boolean =>
      owner === self && !this.owned.has(n) && !this.#stopped.has(n);
    if (this.#isClaiming || scope.signal.aborted) return;
    if (!partitions.some(isDeclined)) return;
    this.#isClaiming = true;
    table.change((current) => {
      const changes = new Map<number, PartitionEntry>();
      for (const [n, entry] of current?.partitions.entries() ?? []) {
        if (!isDeclined(entry, n)) continue;
        const owner = { host: self, epoch: entry.epoch };
        const stopped = stoppedEntry(entry, owner, false, "");
        if (stopped) changes.set(n, stopped);
      }
      return current && changes.size > 0
        ? withPartitions(current, changes)
        : null;
    }).catch((error) => this.#failed(error))
      .finally(() => this.#isClaiming = false);
  }

  /** Opens partitions whose owners have given them to this host. */
  #accept({ partitions, number }: ObjectTable): void {
    const { self, copies } = this.#context;
    for (const [partition, entry] of partitions.entries()) {
      const { owner, epoch, last } = entry;
      const isGiven = owner === self && last !== "" && last !== self &&
        this.owned.get(partition)?.quorum.epoch !== epoch &&
        !this.#accepting.has(partition);
      // After a restart, the same epoch must not begin again.
      if (!isGiven || copies.promisedEpoch(partition) >= epoch) continue;
      this.#accepting.add(partition);
      copies.seal({ partition, epoch, table: number }, true).then((answer) => {
        this.#accepting.delete(partition);
        this.#lookAt = 0;
        const now = this.#context.table.current?.partitions[partition];
        const isSame = now?.owner === self && now.epoch === epoch;
        if (isOk(answer) && isSame && !this.#isUrgent) {
          this.#open(partition, now, true);
        }
      }).catch((error) => this.#failed(error));
    }
  }

  #open(partition: number, entry: PartitionEntry, isFree: boolean): void {
    this.lose(partition);
    this.#vacant.delete(partition);
    this.#context.counters.claimed++;
    const { epoch } = entry;
    const own = this.#host.openPartition(partition, epoch, entry, isFree);
    this.owned.set(partition, own);
    if (this.isClosing) this.#handOver(own);
  }

  /** Finds out which hosts answer. */
  #look(): void {
    const { self, scope, table } = this.#context;
    const others = (table.current?.hosts ?? []).filter((host) => {
      const node = nodeOf(host);
      return node !== scope.id && this.liveness.has(node);
    });
    this.#alive = new Set([self, ...others]);
  }

  #claims({ partitions }: ObjectTable): number[] {
    const now = this.#context.scope.clock.now();
    let vacant = 0;
    const claims: number[] = [];
    for (const [n, entry] of partitions.entries()) {
      const isOwned = entry.owner !== "" && this.isAlive(entry.owner);
      if (isOwned && entry.owner !== this.#context.self) {
        this.#vacant.delete(n);
        continue;
      }
      const isOwn = this.owned.get(n)?.quorum.epoch === entry.epoch &&
        this.#copiesOf(n, entry) === entry.copies;
      if (isOwn || this.#accepting.has(n)) continue;
      vacant++;
      const since = this.#vacant.get(n) ?? now;
      this.#vacant.set(n, since);
      if (this.#mayClaim(n, entry, now - since)) claims.push(n);
    }
    this.#context.counters.partitionsWithoutOwner = vacant;
    return claims;
  }

  /** Returns true if this host is the next one to own a partition, which has been vacant for a time. */
  #mayClaim(n: number, entry: PartitionEntry, time: number): boolean {
    const { self, scope } = this.#context;
    const { owner, last } = entry;
    const copies = this.#copiesOf(n, entry);
    if (this.#isUrgent || this.#stopped.has(n)) return false;
    const alive = copies.filter((host) => this.isAlive(host));
    if (this.isClosing && alive.some((host) => this.#stays(host))) return false;
    if (!alive.includes(self) || 2 * alive.length <= copies.length) {
      return false;
    }
    // An earlier run of this host had it, or it has lost most of its copies.
    if (owner === self) {
      return this.owned.get(n)?.quorum.epoch !== entry.epoch ||
        copies !== entry.copies;
    }
    const now = scope.clock.now();
    if (owner !== "" && now - this.#started < START_DELAY) return false;
    // Two hosts that only a third one reaches would take it from each other again and again.
    const isMember = scope.members.has(nodeOf(owner));
    const isTaken = now - (this.#taken.get(n) ?? -Infinity) < RECLAIM_DELAY;
    if (isMember && isTaken) return false;
    const order = [...alive.filter((host) => host !== last), last];
    return time >= order.indexOf(self) * CLAIM_DELAY;
  }

  /**
   * Returns the copies of a partition. If most of their disks are lost and the program accepts that,
   * these are the ones that are left, or new ones.
   */
  #copiesOf(n: number, { copies }: PartitionEntry): readonly string[] {
    const { table, acceptsLoss } = this.#context;
    const { current } = table;
    if (!current || !acceptsLoss) return copies;
    const left = copies.filter((host) => current.hosts.includes(host));
    if (2 * left.length > copies.length) return copies;
    return left.length > 0 ? left : this.#placementOf(current)[n] ?? copies;
  }

  async #claim(claims: readonly number[]): Promise<void> {
    const { self, table } = this.#context;
    const free = new Map<number, boolean>();
    const changes = new Map<number, PartitionEntry>();
    const isMade = await table.change((current) => {
      free.clear();
      changes.clear();
      for (const n of claims) {
        const entry = current?.partitions[n];
        if (!entry || !this.#mayClaim(n, entry, Infinity)) continue;
        const { owner, epoch, last } = entry;
        const copies = this.#copiesOf(n, entry);
        if (owner !== "" && owner !== self && this.isAlive(owner)) continue;
        free.set(n, epoch === 0 || owner === "" && last !== "");
        changes.set(n, claimedEntry(entry, self, copies));
      }
      return current && changes.size > 0
        ? withPartitions(current, changes)
        : null;
    });
    if (!isMade || this.#isUrgent) return;
    for (const [n, claimed] of changes) {
      const entry = table.current?.partitions[n];
      const isMine = entry?.owner === self && entry.epoch === claimed.epoch;
      if (!isMine) continue;
      this.#open(n, entry, free.get(n) === true);
    }
  }

  /** Repairs copies, and moves partitions to where they should be, a few at a time. */
  async #balance(): Promise<void> {
    const { self, table, scope, times } = this.#context;
    const { current } = table;
    if (this.#isBalancing || this.isClosing || !current) return;
    this.#isBalancing = true;
    try {
      if (this.mayJoin && !current.hosts.includes(self)) {
        await this.#host.join();
      }
      await this.#forgetHosts(current);
      const isCalm = scope.clock.now() - this.#restless > times.calm;
      const wanted = this.#placementOf(current);
      const changes = new Map<number, readonly string[] | null>();
      let left = MAX_BUSY;
      for (const { isBusy } of this.owned.values()) if (isBusy) left--;
      for (const [n, own] of this.owned) {
        if (left <= 0) break;
        if (own.isBusy || !own.quorum.isOpen) continue;
        const next = this.#nextOf(n, own, wanted[n] ?? null, isCalm, current);
        const mayMove = isCalm && left > MAX_BUSY - MAX_MOVING;
        if (next !== undefined) changes.set(n, next);
        // Others can be repaired while most copies of this one are lost.
        else if (!own.quorum.hasCopies) continue;
        else if (own.needsRepair) this.#repair(n, own);
        else if (mayMove && this.#isMisplaced(own)) this.#offer(own);
        else continue;
        left--;
      }
      if (changes.size > 0) await this.#setNext(changes);
    } finally {
      this.#isBalancing = false;
    }
  }

  /**
   * Returns the hosts that should have the copies, or `null` for partitions where they do. Computes
   * them once for each table.
   */
  #placementOf(table: ObjectTable): readonly (readonly string[] | null)[] {
    const { id, number, hosts, partitions, copies } = table;
    if (this.#wanted.number !== number) {
      const wanted = placement(hosts, partitions.length, copies, id);
      this.#wanted = {
        number,
        hosts: wanted.map((hosts, n) =>
          hosts.join() === partitions[n]?.copies.join() ? null : hosts
        ),
      };
    }
    return this.#wanted.hosts;
  }

  /** Returns true if another host should own a partition, and can have it now: it can store, and no method runs. */
  #isMisplaced({ quorum, isRunning }: OwnedPartition): boolean {
    const [first] = quorum.copies;
    return first !== undefined && first !== this.#context.self &&
      quorum.next === null && !quorum.failing.has(first) &&
      this.isAlive(first) && !isRunning;
  }

  /**
   * Hands a partition over to the host that should own it, if that is ready and the nodes can agree on it
   * now. Otherwise, nobody would own it.
   */
  async #offer(own: OwnedPartition): Promise<void> {
    const { scope, table, times } = this.#context;
    const heir = own.quorum.copies[0] ?? "";
    own.isBusy = true;
    try {
      const isReady = await this.liveness.isReady(nodeOf(heir)) &&
        await table.read() !== null;
      if (isReady && !own.isRunning) {
        if (await own.close(times.handOver)) await this.#give(own, heir);
        else own.reopen();
      }
      if (!own.quorum.isLost) await pause(scope.clock, RETRY, scope.signal);
    } catch (error) {
      this.#failed(error);
    } finally {
      own.isBusy = false;
    }
  }

  /** Returns the copies to make, `null` to give them up, or `undefined` to change nothing. */
  #nextOf(
    n: number,
    { quorum: { copies, next } }: OwnedPartition,
    wanted: readonly string[] | null,
    isCalm: boolean,
    { hosts }: ObjectTable,
  ): readonly string[] | null | undefined {
    const isAlive = (host: string): boolean => this.isAlive(host);
    if (next) {
      const now = this.#context.scope.clock.now();
      const since = this.#stuck.get(n) ?? now;
      if (
        isMajority(next, isAlive) && next.every((host) => hosts.includes(host))
      ) {
        this.#stuck.delete(n);
        return undefined;
      }
      this.#stuck.set(n, since);
      return now - since >= NEXT_DELAY ? null : undefined;
    }
    this.#stuck.delete(n);
    if (wanted === null || !wanted.every(isAlive)) return undefined;
    // A host that is gone is replaced at once, others when nobody comes or goes.
    const isGone = copies.some((host) => !hosts.includes(host));
    return isCalm || isGone ? wanted : undefined;
  }

  async #setNext(
    changes: ReadonlyMap<number, readonly string[] | null>,
  ): Promise<void> {
    const { table } = this.#context;
    await table.change((current) => {
      if (!current) return null;
      const entries = new Map<number, PartitionEntry>();
      for (const [n, next] of changes) {
        const entry = current.partitions[n];
        if (!entry || !this.#isMine(n, entry)) continue;
        entries.set(n, { ...entry, next });
      }
      return entries.size > 0 ? withPartitions(current, entries) : null;
    });
  }

  #isMine(n: number, { owner, epoch }: PartitionEntry): boolean {
    return owner === this.#context.self &&
      epoch === this.owned.get(n)?.quorum.epoch;
  }

  /** Completes the copies. If all that are being made have everything, they replace the old ones. */
  async #repair(n: number, own: OwnedPartition): Promise<void> {
    own.isBusy = true;
    const { next } = own.quorum;
    try {
      const isDone = await own.repair(next ?? []);
      if (!isDone || next === null) return;
      const { table, self } = this.#context;
      const owner = { host: self, epoch: own.quorum.epoch };
      await table.change((current) =>
        current && withMadeCopies(current, n, owner, next)
      );
    } catch (error) {
      if (own.quorum.isLost || error instanceof OutageError) return;
      this.#failed(error);
      await pause(this.#context.scope.clock, RETRY, this.#context.scope.signal);
    } finally {
      own.isBusy = false;
      // A host that is never complete must not keep back the repair of others.
      if (this.owned.get(n) === own) {
        this.owned.delete(n);
        this.owned.set(n, own);
      }
    }
  }

  /** Removes hosts that were away for long, if enough are left. */
  async #forgetHosts({ hosts, copies }: ObjectTable): Promise<void> {
    const { scope, times, table } = this.#context;
    const now = scope.clock.now();
    for (const host of hosts) {
      if (this.isAlive(host)) this.#away.delete(host);
      else if (!this.#away.has(host)) this.#away.set(host, now);
    }
    for (const host of this.#away.keys()) {
      if (!hosts.includes(host)) this.#away.delete(host);
    }
    const gone = new Set(
      [...this.#away].filter(([, since]) => now - since > times.away)
        .map(([host]) => host),
    );
    if (gone.size === 0 || hosts.length - gone.size < copies) return;
    await table.change((current) => {
      const left = current?.hosts.filter((host) => !gone.has(host)) ?? [];
      const isRight = current && left.length < current.hosts.length &&
        left.length >= current.copies;
      return isRight ? { ...current, hosts: left } : null;
    });
  }

  /** Returns true for another host that does not drain, as far as this one knows. */
  #stays(host: string): boolean {
    return host !== this.#context.self && !this.#draining.has(nodeOf(host));
  }

  /** Returns another host with a copy that can own a partition; empty if there is none. */
  async #heirOf({ quorum }: OwnedPartition): Promise<string> {
    for (const host of quorum.copies) {
      const mayOwn = this.isAlive(host) && this.#stays(host);
      if (mayOwn && await this.liveness.isReady(nodeOf(host))) return host;
    }
    return "";
  }

  /** Gives a partition that takes no more calls to another host, or to the first one that claims it. */
  async #give(own: OwnedPartition, heir: string): Promise<void> {
    const { partition, isOpen } = own.quorum;
    const { self, table } = this.#context;
    if (own.quorum.isLost || this.owned.get(partition) !== own) return;
    this.#stopped.add(partition);
    this.lose(partition);
    if (isOpen) this.#context.counters.handedOver++;
    const owner = { host: self, epoch: own.quorum.epoch };
    await table.change((current) => {
      const entry = current?.partitions[partition];
      const stopped = entry && stoppedEntry(entry, owner, isOpen, heir);
      return current && stopped
        ? withPartitions(current, new Map([[partition, stopped]]))
        : null;
    });
    this.#stopped.delete(partition);
  }

  /** Deletes the copies of partitions that have moved to other hosts. */
  async #dropOld(copies: DiskReplica): Promise<void> {
    const { table, self } = this.#context;
    const isOld = (current: ObjectTable | null, n: number): boolean => {
      const entry = current?.partitions[n];
      return !!entry && !entry.copies.includes(self) &&
        !entry.next?.includes(self);
    };
    const old = copies.partitions.filter((n) => isOld(table.current, n));
    if (old.length === 0) return;
    // The table that this node knows may be older than one that an owner has named before a restart.
    const newest = await table.read();
    for (const n of old) {
      if (newest && isOld(newest, n)) await copies.drop(n, newest.number);
    }
  }

  #failed(error: unknown): void {
    const { scope } = this.#context;
    if (!scope.signal.aborted) scope.fault(error, "its partitions fail");
  }
}

function isSame(hosts: Hosts, { copies, next }: Hosts): boolean {
  return hosts.copies.join() === copies.join() &&
    hosts.next?.join() === next?.join();
}
