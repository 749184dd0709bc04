/**
 * Sessions: by renewing its session, a node keeps its locks. A session is a key with the `ttl` of its
 * node, which changes the key three times in that period. A lock names the session of its holder.
 *
 * - The holder counts from the moment at which it asked for its last renewal. After 0.8 × `ttl`
 *   the session is lost.
 * - Other nodes count from the moment at which they, or the proposer, saw the version of the session. After
 *   `ttl` without a change they delete it, which fails if a renewal was faster.
 *
 * No clocks are compared, and they may run at rates that differ by 10 %. A session also has the time of day of its
 * last renewal, but only as a hint that it is worth watching.
 */
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { setBounded } from "../common/bounded.ts";
import { getU32, putU32 } from "../wire/numbers.ts";
import type { Counts } from "./counters.ts";
import { CoordinationError } from "./errors.ts";
import { PREFIX } from "./keys.ts";
import { LeaseClock } from "../common/lease_clock.ts";
import type { Registers } from "./registers.ts";

/** Part of its `ttl` after which a node gives up a session that it could not renew. */
const SAFE = 0.8;
/** Maximum interval between readings of the clocks, in ms. */
const CHECK_INTERVAL = 100;
/** Maximum number of sessions of other nodes that a node watches. */
const MAX_WATCHED = 4_096;

/** The parts of a node that its sessions and locks use. */
export interface LeaseContext {
  readonly id: string;
  readonly registers: Registers;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly random: () => number;
  /** Time after which other nodes may take over the locks of this one, in ms. */
  readonly ttl: number;
  readonly counters: Counts;
}

/** A session of this node. Once it is lost, it stays lost. */
export class Session {
  /** Its key in the registers. */
  readonly key: string;
  readonly #context: LeaseContext;
  readonly #time: LeaseClock;
  readonly #stop = new AbortController();
  readonly #onLost = new Set<(reason: CoordinationError) => void>();
  #version: number;
  /** Time on `#time` at which the last successful renewal was sent. */
  #renewed: number;
  #used: number;
  #reason: CoordinationError | null = null;
  #cancelCheck = (): void => {};

  private constructor(
    context: LeaseContext,
    key: string,
    time: LeaseClock,
    version: number,
  ) {
    this.key = key;
    this.#context = context;
    this.#time = time;
    this.#version = version;
    this.#renewed = 0;
    this.#used = 0;
    this.#check();
    this.#keep();
  }

  /** Opens a session. */
  static async open(context: LeaseContext): Promise<Session> {
    const { id, registers, clock, wallClock, random } = context;
    // Each session has a key of its own, so a lock never names a later session.
    const key = `${PREFIX.session}${id}/${
      Math.floor(random() * 2 ** 48).toString(36)
    }`;
    for (let { version } = await registers.read(key);;) {
      const time = new LeaseClock({ clock, wallClock });
      const result = await registers.change(key, version, valueOf(context));
      if (result.isMade) return new Session(context, key, time, result.version);
      version = result.version;
    }
  }

  /** Returns true if no other node can have ended the session. */
  get isAlive(): boolean {
    if (this.#reason) return false;
    if (this.#time.now() - this.#renewed < SAFE * this.#context.ttl) {
      return true;
    }
    this.lose("it could not renew its session in time");
    return false;
  }

  /**
   * Calls back once if the session is lost. Returns a function that cancels that. A session
   * without callbacks ends after `ttl`.
   */
  onLost(callback: (reason: CoordinationError) => void): () => void {
    this.#onLost.add(callback);
    return () => {
      this.#used = this.#time.now();
      this.#onLost.delete(callback);
    };
  }

  /** Deletes the session, so that all locks that name it are free. Call `stop` first. */
  async delete(): Promise<void> {
    await this.#context.registers.change(this.key, this.#version, null);
  }

  /** Ends the session, and reports the reason to its holders. */
  lose(why: string): void {
    if (this.#onLost.size > 0) this.#context.counters.lostSessions++;
    const message = `Node "${this.#context.id}" lost its locks: ${why}`;
    this.stop(new CoordinationError("lost", message));
  }

  /** Gives up the session on this node. */
  stop(reason: CoordinationError): void {
    if (this.#reason) return;
    this.#reason = reason;
    this.#cancelCheck();
    this.#stop.abort();
    const callbacks = [...this.#onLost];
    this.#onLost.clear();
    for (const callback of callbacks) callback(reason);
  }

  /** Reads the clocks at short intervals, as {@linkcode LeaseClock} requires. */
  #check(): void {
    if (!this.isAlive) return;
    const left = this.#renewed + SAFE * this.#context.ttl - this.#time.now();
    this.#cancelCheck = this.#context.clock.after(
      Math.max(1, Math.min(left, CHECK_INTERVAL)),
      () => this.#check(),
    );
  }

  /** Renews the session until it is lost, or nobody has used it for `ttl`. */
  async #keep(): Promise<void> {
    const { ttl } = this.#context;
    let time = ttl / 3;
    for (;;) {
      await pause(this.#context.clock, time, this.#stop.signal);
      if (!this.isAlive) return;
      const isIdle = this.#onLost.size === 0 &&
        this.#time.now() - this.#used > ttl;
      if (isIdle) {
        this.lose("it did not use its session");
        return await this.delete().catch(() => {});
      }
      time = await this.#renew().catch(() => false) ? ttl / 3 : ttl / 20;
    }
  }

  /** Resolves to true if the session was renewed. */
  async #renew(): Promise<boolean> {
    const { registers } = this.#context;
    const asked = this.#time.now();
    const result = await registers.change(
      this.key,
      this.#version,
      valueOf(this.#context),
    );
    if (result.value === null) this.lose("another node ended its session");
    // If the change was refused, an earlier renewal was made whose result was lost.
    else this.#version = result.version;
    if (result.isMade) this.#renewed = asked;
    return result.isMade;
  }
}

/** The last version of a session that a node has read. */
interface Seen {
  readonly version: number;
  /** Time since which it has not changed. */
  readonly at: number;
  readonly value: Uint8Array;
  /** Lead of the monotonic clock of this node over the time of a renewal, in ms. */
  readonly lead: number;
  /** `true` if this node has read an earlier version, too. */
  readonly isRenewed: boolean;
}

/** Watches the sessions of other nodes, and ends those that are not renewed. */
export class SessionWatch {
  readonly #registers: Registers;
  readonly #clock: Clock;
  readonly #seen = new Map<string, Seen>();

  constructor({ registers, clock }: LeaseContext) {
    this.#registers = registers;
    this.#clock = clock;
  }

  /**
   * Ends a session if it has not changed for its `ttl`. Resolves to 0 if it has ended, otherwise
   * to the time after which it may end, in ms.
   */
  async end(key: string): Promise<number> {
    const { value, version, age = 0 } = await this.#registers.read(key);
    if (value !== null) {
      const now = this.#clock.now();
      const seen = this.#seen.get(key);
      const since = seen?.version === version ? seen.at : now;
      const at = Math.min(since, now - age);
      const lead = leadOf(renewalOf(value), now, version, seen);
      const isRenewed = !!seen && (seen.isRenewed || seen.version !== version);
      const next = { version, at, value, lead, isRenewed };
      setBounded(this.#seen, key, next, MAX_WATCHED);
      const left = ttlOf(value) - (now - at);
      if (left > 0) return left;
    }
    // A deletion by version is certain, even if the value was read from an old copy.
    const now = await this.#registers.change(key, version, null);
    if (now.value !== null) return Infinity;
    // This call or another one has deleted it.
    this.#seen.delete(key);
    return 0;
  }

  /** Returns true if a session that `end` has read was probably not renewed for its `ttl`. */
  isOverdue(key: string, timeOfDay: number): boolean {
    const seen = this.#seen.get(key);
    if (!seen) return false;
    // A renewal shows by how much the clock of the holder differs.
    const now = seen.isRenewed ? this.#clock.now() - seen.lead : timeOfDay;
    return now - renewalOf(seen.value) > ttlOf(seen.value);
  }
}

/** Estimates the lead of the monotonic clock over that of a holder, which may have been set back. */
function leadOf(
  renewal: number,
  now: number,
  version: number,
  seen: Seen | undefined,
): number {
  if (!seen) return now - renewal;
  if (seen.version === version) return seen.lead;
  // The renewal was made after `seen.at`.
  return Math.max(seen.at - renewal, Math.min(now - renewal, seen.lead));
}

function valueOf({ ttl, wallClock }: LeaseContext): Uint8Array {
  const value = new Uint8Array(12);
  putU32(value, 0, ttl);
  new DataView(value.buffer).setFloat64(4, wallClock());
  return value;
}

/** Returns the `ttl` of the node that has a session. A malformed one never ends by itself. */
function ttlOf(value: Uint8Array): number {
  return value.length === 4 || value.length === 12
    ? getU32(value, 0)
    : Infinity;
}

/** Returns the time of day of the last renewal; 0 if an earlier release has stored the session. */
function renewalOf({ buffer, byteOffset, length }: Uint8Array): number {
  return length === 12 ? new DataView(buffer, byteOffset).getFloat64(4) : 0;
}
