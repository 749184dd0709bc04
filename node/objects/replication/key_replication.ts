/**
 * Brings each change of a key to all of its replicas. A replica that has missed one gets all rows that
 * have changed since, or all rows. A change is committed once a majority has it.
 */
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { maxUtf8Length } from "../../wire/bytes.ts";
import { observer } from "../invariants/observer.ts";
import { compareVersions, type Version } from "../wire/object_versions.ts";
import {
  type Answer,
  type Change,
  type Head,
  isOk,
  type Row,
} from "../wire/replica.ts";
import type { MissingKeys } from "./missing_keys.ts";
import { MovedError, type Quorum } from "./quorum.ts";

/** Number of changes after which a replica that misses them gets all rows, unless it is getting them already. */
const MAX_CHANGES = 256;
/**
 * Memory of the changes meanwhile, in bytes: at most, of each one, and of each name in it. To get all rows takes
 * long, and should not begin again.
 */
const MEMORY = { max: 4_194_304, change: 100, name: 40 };
/** Number of changes from which on old ones are forgotten. */
const FEW = 16;
/** Pause before a replica that has not answered is asked again, in ms. */
const RETRY = 50;
/** Number of times that a piece is sent if there is no answer. Then all rows are sent again. */
const ATTEMPTS = 30;

/** The object of a key, as its replicas use it. */
export interface ReplicatedObject {
  readonly key: string;
  /** Gives a version to all changes so far. */
  flush(): void;
  /** `true` if only some of its rows are in memory. */
  readonly isPartial?: boolean;
  /** Returns all rows; `null` if only some are in memory. */
  rows(): readonly Row[] | null;
  /** Returns rows by their names. */
  rowsOf(names: Iterable<string>): readonly Row[];
}

/** What the owner knows of a replica. */
interface Progress {
  /** The newest version that it is known to have; `null` if that is unknown. */
  held: Version | null;
  /** `true` if it was sent all changes so far, and gets the next one at once. */
  isCurrent: boolean;
  isCatchingUp: boolean;
}

/** Is called with `false` after a failover. */
type CommitHandler = (isCommitted: boolean) => void;

/** A change that some replicas may miss. */
interface RecentChange {
  readonly n: number;
  readonly names: readonly string[];
}

/** The collaborators of a {@linkcode KeyReplication}. */
export interface KeyReplicationContext {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly quorum: Quorum;
  /** Maximum length of a piece, in bytes. */
  readonly piece: number;
  /** The keys that are missing on replicas which are down, or cannot store them. */
  readonly missing: MissingKeys;
}

/** The replicas of a key. */
export class KeyReplication {
  head: Head;
  readonly #context: KeyReplicationContext;
  readonly #object: ReplicatedObject;
  readonly #replicas = new Map<string, Progress>();
  #changes: RecentChange[] = [];
  /** Number of changes after which old ones are forgotten the next time. */
  #trimAfter = FEW;
  /** The version before the first change of `#changes`. */
  #before: Version;
  /** `true` once all replicas have the loaded state, or it was written again. */
  #isLoadedCommitted: boolean;
  /** A state that is committed; `null` after each change of the hosts. */
  #committedHead: Head | null = null;
  /** Those who wait until a change is committed, in order. */
  #waiting: { readonly n: number; readonly done: CommitHandler }[] = [];

  /** `held` has the versions of the replicas that have answered. */
  constructor(
    object: ReplicatedObject,
    context: KeyReplicationContext,
    head: Head,
    held: ReadonlyMap<string, Version>,
  ) {
    this.#context = context;
    this.#object = object;
    this.head = head;
    this.#before = head.version;
    const { quorum } = context;
    for (const host of quorum.members) {
      const version = held.get(host);
      const isCurrent = version !== undefined &&
        compareVersions(version, head.version) === 0;
      const known = isCurrent ? head.version : null;
      const replica = { held: known, isCurrent, isCatchingUp: false };
      this.#replicas.set(host, replica);
    }
    this.#isLoadedCommitted = quorum.members.every((host) =>
      this.#replicas.get(host)?.isCurrent
    );
  }

  /** Returns true if the loaded state has to be written again, so that nothing can replace it. */
  get needsRewrite(): boolean {
    return !this.#isLoadedCommitted &&
      this.head.version[0] !== this.#context.quorum.epoch;
  }

  /** Returns true if all that was written is committed. */
  get isCommitted(): boolean {
    if (this.#committedHead === this.head) return true;
    if (!this.hasCommitted(this.head.version)) return false;
    this.#committedHead = this.head;
    return true;
  }

  /** Returns true if all replicas have everything. */
  get isComplete(): boolean {
    return this.#context.quorum.members.every((host) => this.has(host));
  }

  /** Returns true if a replica has a version, or everything. */
  has(host: string, version = this.head.version): boolean {
    const held = this.#replicas.get(host)?.held;
    return !!held && compareVersions(held, version) >= 0;
  }

  /** Returns true if a replica has not confirmed a version yet, and is about to do so. */
  isAwaited(host: string, version: Version): boolean {
    const replica = this.#replicas.get(host);
    const { quorum } = this.#context;
    if (!replica || this.has(host, version)) return false;
    return quorum.canRepair(host, this.#object.key) &&
      (replica.isCurrent || replica.isCatchingUp);
  }

  /** `true` if a replica is about to acknowledge the last write. */
  get isInFlight(): boolean {
    const { version } = this.head;
    return this.#replicas.keys().some((host) => this.isAwaited(host, version));
  }

  /** Returns true while replicas catch up. */
  get isBusy(): boolean {
    for (const { isCatchingUp } of this.#replicas.values()) {
      if (isCatchingUp) return true;
    }
    return false;
  }

  /** Sends changed rows to all replicas. */
  write(rows: readonly Row[], head: Head): void {
    const from = this.head.version;
    this.head = head;
    const names = rows.map(([name]) => name);
    this.#changes.push({ n: head.version[1], names });
    if (this.#changes.length > this.#trimAfter) this.#trim();
    const { quorum, piece } = this.#context;
    const { key } = this.#object;
    observer?.written(quorum, key, from, head.version);
    const size = sizeOf(rows);
    const change = quorum.prepare(
      { key, from, head, rows, piece: 0, isLast: true },
      size,
    );
    for (const [host, replica] of this.#replicas) {
      // Others get it when they catch up, or when their hosts are back.
      if (!replica.isCurrent) continue;
      if (size > piece || !quorum.isAlive(host)) {
        this.#fellBehind(host, replica);
      } else {
        quorum.write(host, change, (answer) => {
          if (isOk(answer)) this.#hold(replica, head.version);
          else this.#fellBehind(host, replica);
        });
      }
    }
  }

  /** Calls back once all that was written so far is committed. */
  whenCommitted(done: CommitHandler): void {
    if (this.#context.quorum.isLost) done(false);
    else if (this.isCommitted) done(true);
    else this.#waiting.push({ n: this.head.version[1], done });
  }

  /** Resolves once all that was written so far is committed. Rejects after a failover. */
  committed(): Promise<void> {
    return new Promise((resolve, reject) =>
      this.whenCommitted((isCommitted) =>
        isCommitted ? resolve() : reject(new MovedError())
      )
    );
  }

  /** Sends missing writes. Called if hosts come back, or if there are other ones. */
  repair(): void {
    const { quorum } = this.#context;
    this.#committedHead = null;
    for (const host of this.#replicas.keys()) {
      if (!quorum.members.includes(host)) this.#replicas.delete(host);
    }
    for (const host of quorum.members) {
      let replica = this.#replicas.get(host);
      if (!replica) {
        // What it had before it came does not count: it may have been deleted since.
        replica = { held: null, isCurrent: false, isCatchingUp: false };
        this.#replicas.set(host, replica);
      }
      if (!replica.isCurrent) this.#catchUp(host, replica);
    }
    this.#settle();
  }

  /** Rejects all that wait, as the partition has another owner. */
  lose(): void {
    for (const { done } of this.#waiting.splice(0)) done(false);
  }

  /** Returns true if a version is committed. */
  hasCommitted(version: Version): boolean {
    const { quorum } = this.#context;
    if (version[0] !== quorum.epoch) return this.#isLoadedCommitted;
    return quorum.majority((host) => this.has(host, version));
  }

  #settle(): void {
    const { epoch } = this.#context.quorum;
    let count = 0;
    for (const { n } of this.#waiting) {
      if (!this.hasCommitted([epoch, n])) break;
      count++;
    }
    if (count === 0) return;
    for (const { done } of this.#waiting.splice(0, count)) done(true);
  }

  /** Lets a replica that has missed a change catch up. */
  #fellBehind(host: string, replica: Progress): void {
    replica.isCurrent = false;
    this.#catchUp(host, replica);
  }

  #hold(replica: Progress, version: Version): void {
    if (replica.held && compareVersions(replica.held, version) >= 0) return;
    replica.held = version;
    this.#settle();
  }

  /** Sends missing writes to a replica until it has everything, or its host is gone or cannot store it. */
  async #catchUp(host: string, replica: Progress): Promise<void> {
    if (replica.isCatchingUp) return;
    replica.isCatchingUp = true;
    const { clock, signal, quorum, missing } = this.#context;
    const { key } = this.#object;
    const isNeeded = (): boolean =>
      !quorum.isLost && this.#replicas.get(host) === replica;
    // The method that made the change has returned by then.
    await Promise.resolve();
    while (isNeeded() && !replica.isCurrent) {
      if (!quorum.canRepair(host, key)) {
        missing.add(host, [key]);
        break;
      }
      this.#object.flush();
      const { head } = this;
      const result = await this.#sendMissing(host, replica, head);
      if (result === "ok") {
        this.#hold(replica, head.version);
        if (this.head === head) replica.isCurrent = true;
      } else {
        replica.isCurrent = false;
        if (result === "behind") replica.held = null;
        else await pause(clock, RETRY, signal);
      }
      if (signal.aborted) break;
    }
    replica.isCatchingUp = false;
  }

  async #sendMissing(
    host: string,
    replica: Progress,
    head: Head,
  ): Promise<"ok" | "behind" | null> {
    const { held } = replica;
    const isKnown = held !== null && compareVersions(held, this.#before) >= 0;
    const rows = isKnown ? this.#rowsSince(held) : this.#object.rows();
    if (rows === null) {
      // The next epoch begins with what the replica has.
      this.#context.quorum.lose();
      return null;
    }
    const from = isKnown ? held : null;
    const { key } = this.#object;
    const { piece } = this.#context;
    // The next changes follow a single piece at once, so there need not be a moment without any.
    replica.isCurrent = isKnown && sizeOf(rows) <= piece;
    return await sendPieces(this.#context, host, { key, from, head, rows });
  }

  #rowsSince([epoch, n]: Version): readonly Row[] {
    const names = new Set<string>();
    const isOwn = epoch === this.#context.quorum.epoch;
    for (const change of this.#changes) {
      if (isOwn && change.n <= n) continue;
      for (const name of change.names) names.add(name);
    }
    return this.#object.rowsOf(names);
  }

  /** Forgets changes that all replicas have, and those that are too many. */
  #trim(): void {
    const { epoch } = this.#context.quorum;
    let lowest = this.head.version[1];
    for (const { held } of this.#replicas.values()) {
      lowest = Math.min(lowest, held?.[0] === epoch ? held[1] : 0);
    }
    const { length } = this.#changes;
    // Its only replica cannot get all rows instead, and no call is answered while that lacks changes.
    const { isPartial } = this.#object;
    const end = this.isBusy || isPartial
      ? 0
      : Math.max(0, length - MAX_CHANGES);
    let first = length;
    for (let left = isPartial ? Infinity : MEMORY.max; first > end; first--) {
      const change = this.#changes[first - 1];
      if (!change || change.n <= lowest) break;
      left -= MEMORY.change;
      for (const name of change.names) left -= MEMORY.name + name.length;
      if (left < 0) break;
    }
    const last = this.#changes[first - 1];
    if (last) {
      this.#before = [epoch, last.n];
      this.#changes = this.#changes.slice(first);
    }
    // Each time copies those that are left.
    const count = this.#changes.length;
    this.#trimAfter = count + Math.max(FEW, count >> 3);
  }
}

/** Sends a change to a host, in pieces of a maximum length. */
export async function sendPieces(
  { quorum, clock, signal, piece: length }: Omit<
    KeyReplicationContext,
    "missing"
  >,
  host: string,
  change: Omit<Change, "piece" | "isLast">,
): Promise<"ok" | "behind" | null> {
  const pieces = piecesOf(change.rows, length);
  for (const [piece, rows] of pieces.entries()) {
    const isLast = piece === pieces.length - 1;
    const part = { ...change, rows, piece, isLast };
    let answer = await askToWrite(quorum, host, part);
    // To store the last piece may take longer than the owner waits for an answer.
    for (let left = ATTEMPTS; left > 1 && answer === null; left--) {
      if (quorum.failing.has(host)) break;
      await pause(clock, RETRY, signal);
      if (signal.aborted || quorum.isLost) return null;
      if (!quorum.isAlive(host)) return null;
      answer = await askToWrite(quorum, host, part);
    }
    if (answer === null) quorum.failing.set(host, null);
    if (!isOk(answer)) return answer === "behind" ? answer : null;
  }
  quorum.failing.delete(host);
  return "ok";
}

function askToWrite(
  quorum: Quorum,
  host: string,
  change: Change,
): Promise<Answer<true>> {
  const sent = quorum.prepare(change, sizeOf(change.rows));
  return new Promise((resolve) => quorum.write(host, sent, resolve));
}

/** Splits rows into pieces of a maximum length. A longer row is a piece of its own. */
export function piecesOf(rows: readonly Row[], length: number): Row[][] {
  const pieces: Row[][] = [[]];
  let size = 0;
  for (const row of rows) {
    const [name, value] = row;
    size += rowSize(name, value);
    if (size > length && pieces.at(-1)?.length) {
      pieces.push([]);
      size = rowSize(name, value);
    }
    pieces.at(-1)?.push(row);
  }
  return pieces;
}

/** Returns the maximum length of some rows in a message, in bytes. */
export function sizeOf(rows: readonly Row[]): number {
  let size = 0;
  for (const [name, value] of rows) size += rowSize(name, value);
  return size;
}

/** Length of a row in a message at most, in bytes. */
function rowSize(name: string, value: Uint8Array | null): number {
  return 6 + maxUtf8Length(name) + (value?.length ?? 0);
}
