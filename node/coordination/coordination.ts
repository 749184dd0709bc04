/** The behaviour that a node uses: locks, leaders, jobs and values on top of registers. */
import { pause } from "@devts/routing/clock";
import { backupServiceOf } from "./backup_service.ts";
import type { BackgroundWork } from "../behaviours/background_work.ts";
import { internalsOf } from "../behaviours/scope_internals.ts";
import {
  checkFeatureOptions,
  type OptionNames,
  optionsError,
  refuseUnknown,
} from "../behaviours/option_names.ts";
import { readyInRollout } from "../behaviours/rollout.ts";
import type { Behaviour, Scope } from "../behaviours/scope.ts";
import { settledWithin } from "../drainer.ts";
import { ClusterTime } from "./cluster_time.ts";
import {
  type CoordinationCounters,
  type Counts,
  newCounts,
} from "./counters.ts";
import { ClosedError } from "../errors.ts";
import { databaseOf } from "./database_registers.ts";
import { CoordinationError } from "./errors.ts";
import { acceptsLoss, decidersOf } from "./inheritance.ts";
import { Jobs } from "./jobs.ts";
import { PREFIX } from "./keys.ts";
import { type Lease, type Lock, Locks } from "./locks.ts";
import { areInMemory, memoryRegisters } from "./memory.ts";
import { type MemoryEvents, withoutOtherMemories } from "./other_memories.ts";
import { canDecide } from "./paxos/membership.ts";
import type { OwnRegisters, Registers } from "./registers.ts";
import { Room, withRoom } from "./room.ts";
import { type StandIn, type StandInSettings, standInsOf } from "./stand_ins.ts";
import { type VoterEvents, voterRegisters } from "./paxos/scope_voters.ts";
import { VoterRegisters } from "./paxos/voters.ts";
import type {
  AddOptions,
  Coordination,
  CoordinationOptions,
  LockOptions,
  OnceOptions,
  SetOptions,
  VersionedValue,
} from "./types.ts";
import { Values } from "./values.ts";
import { WorkLease } from "./work_lease.ts";
import {
  checkList,
  checkStorage,
  quoted,
  UNDEFINED_VOTERS,
} from "../common/options.ts";

/** The messages between the behaviours of nodes. */
interface CoordinationEvents extends VoterEvents, MemoryEvents {
  /** Reports that a lock is free. It is a hint: nothing relies on it. */
  free(key: string): void;
  /** Returns the time of day of a node, in ms since 1970. */
  time(): number;
}

/** Time for which a node that closes waits until jobs and leaders have ended, in ms. */
const WORK_TIMEOUT = 1_000;
/** Time that other voters then have to release its locks, in ms. Otherwise, those expire. */
const RELEASE_TIMEOUT = 2_000;
/** Time that other nodes have to return their time of day, in ms. */
const TIME_TIMEOUT = 1_000;
const DEFAULT_TTL = 10_000;
const MIN_TTL = 1_000;
const MAX_TTL = 600_000;
/** Maximum time after which a node first asks another voter, in ms. */
const MAX_COMMAND_TIMEOUT = 1_000;
/** Mean interval between two cleanings by any node, in ms. */
const CLEAN_INTERVAL = 3_600_000;
/** Maximum interval between two cleanings by one node, in ms. */
const MAX_CLEAN_INTERVAL = 86_400_000;

const OPTIONS: OptionNames<CoordinationOptions> = {
  voters: true,
  storage: true,
  acceptLoss: true,
  registers: true,
  ttl: true,
};
const LOCK_OPTIONS: OptionNames<LockOptions> = { signal: true };
const ONCE_OPTIONS: OptionNames<OnceOptions> = { signal: true, due: true };
const SET_OPTIONS: OptionNames<SetOptions> = { since: true };
const ADD_OPTIONS: OptionNames<AddOptions> = { min: true, max: true };

/**
 * Creates a behaviour that lets nodes agree.
 *
 * @example A lock
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { coordination } from "@devts/devts/coordination";
 * import { memoryStorage } from "@devts/devts/storage";
 * import { assertEquals } from "@std/assert";
 *
 * await using node = createNode({ cluster: "demo", storage: memoryStorage() });
 * const one = node.use("one", coordination());
 * await node.start();
 * await using lock = await one.lock("order/7");
 * assertEquals(lock.isHeld, true);
 * ```
 *
 * @throws {TypeError} If the options contradict each other.
 * @throws {RangeError} If `ttl` is out of its range.
 */
export function coordination(
  options: CoordinationOptions = {},
): Behaviour<Coordination> {
  try {
    checkOptions(options);
  } catch (error) {
    throw optionsError(error, coordination, options, OPTIONS);
  }
  return (scope: Scope<CoordinationEvents>) => {
    const standIns = standInsOf(scope);
    const one = create(scope, options, standIns?.vacate(scope.name));
    standIns?.need(scope, options, {
      kind: "coordination",
      event: "free",
      settings: { acceptLoss: options.acceptLoss ?? null },
    });
    backupServiceOf(scope).add(scope, {
      registers: one.registers,
      database: databaseOf(one.own),
      locate: () =>
        one.own instanceof VoterRegisters
          ? one.own.whereabouts
          : databaseOf(one.own)?.backend ?? "has `registers` of its own",
    });
    return one;
  };
}

/** As {@linkcode coordination}, for the table of objects alone. It has nothing for a backup. */
export function tableCoordination(
  options: CoordinationOptions,
  vacated?: Promise<void>,
): Behaviour<Coordination> {
  checkOptions(options);
  // There are no locks. With a short ttl, nodes soon turn to another voter if one hangs.
  return (scope: Scope<CoordinationEvents>) =>
    create(scope, { ...options, ttl: MIN_TTL }, vacated);
}

/** Returns the stand-in for a coordination: a voter that makes no calls. */
function votingStandIn(
  { acceptLoss }: StandInSettings,
): Behaviour<StandIn, CoordinationEvents> {
  return (scope) => {
    const { node } = internalsOf(scope);
    const registers = voterRegisters(scope, node.voters ?? [], {
      storage: node.storage,
      isSole: false,
      acceptsLoss: typeof acceptLoss === "boolean"
        ? acceptLoss
        : node.acceptLoss,
      commandTimeout: MAX_COMMAND_TIMEOUT,
      counters: newCounts(),
    });
    scope.on("time", scope.wallClock);
    scope.defer(() => registers.close());
    return {
      get isRecovering(): boolean {
        return registers.hasLostDisk;
      },
    };
  };
}

/** `vacated` resolves once a stand-in has closed the table of the votes. */
function create(
  scope: Scope<CoordinationEvents>,
  options: CoordinationOptions,
  vacated: Promise<void> | undefined,
): NodeCoordination {
  const { ttl = DEFAULT_TTL } = options;
  checkFeatureOptions(scope, options, OPTIONS);
  const { registers, voters, storage, isSole } = decidersOf(scope, options);
  const given = options.voters ?? internalsOf(scope).node.voters;
  if (voters && given) checkVoters(voters);
  standInsOf(scope)?.offer("coordination", votingStandIn);
  const counters = newCounts();
  // In a large cluster, the clocks of the voters are enough.
  if (!voters || voters.includes(scope.id)) {
    scope.on("time", scope.wallClock);
  }
  if (typeof registers === "object") {
    return new NodeCoordination(scope, counters, registers, ttl);
  }
  // The proposer may be the node whose locks others wait for, and has to be replaced first.
  const commandTimeout = Math.min(MAX_COMMAND_TIMEOUT, ttl / 5);
  const own = registers?.(scope) ?? voterRegisters(scope, voters ?? [], {
    storage,
    isSole: isSole ?? false,
    acceptsLoss: acceptsLoss(scope, options),
    commandTimeout,
    counters,
    vacated,
  });
  return new NodeCoordination(scope, counters, own, ttl, own, voters);
}

/** Returns the voters of a coordination, if nodes of the cluster decide. */
export function votersOf(one: Coordination): readonly string[] | undefined {
  if (!(one instanceof NodeCoordination)) return undefined;
  const { others = [] } = one.own ?? {};
  if (others.length > 0) return others;
  return one.voters?.length === 0 ? undefined : one.voters;
}

/** Returns true if the registers of a coordination are in a database. */
export function isStoredIn(
  one: Coordination,
  database: object | null,
): boolean {
  return one instanceof NodeCoordination && databaseOf(one.own) === database;
}

/** Returns true if a coordination may serve a single node. Registers that are an object do not say it. */
export function mayBeAlone(one: Coordination): boolean {
  return one.isAlone === true ||
    one instanceof NodeCoordination && one.own === undefined;
}

/** Resolves once this node can use a coordination, also if others run without it. */
export function usable(one: Coordination): Promise<void> {
  return one instanceof NodeCoordination ? one.usable : one.ready;
}

/** Resolves with the reason if this node has data that contradicts that of other voters. */
export function conflictOf(one: Coordination): Promise<string> | undefined {
  return one instanceof NodeCoordination ? one.own?.conflict : undefined;
}

/** Returns true while this node is a voter that has lost its disk, and has no vote yet. */
export function hasLostDisk(one: Coordination): boolean {
  return one instanceof NodeCoordination && one.own?.hasLostDisk === true;
}

function checkOptions(options: CoordinationOptions): void {
  const { registers, voters, storage, ttl = DEFAULT_TTL } = options;
  if (typeof ttl !== "number" || !(ttl >= MIN_TTL && ttl <= MAX_TTL)) {
    throw new RangeError(
      `Cannot use the ttl ${
        quoted(ttl)
      }: it must be a number from ${MIN_TTL} to ${MAX_TTL} ms`,
    );
  }
  const isUnset = "voters" in options && !voters && !registers;
  if (isUnset || registers !== undefined && voters !== undefined) {
    throw new TypeError(
      `Cannot coordinate: ${
        isUnset ? UNDEFINED_VOTERS : "pass either voters or registers"
      }`,
    );
  }
  checkStorage("Cannot coordinate: ", storage);
  const uncalled: unknown = memoryRegisters;
  if (registers === uncalled) {
    throw new TypeError(
      "Cannot coordinate: the registers are a function; write memoryRegisters()",
    );
  }
  if (voters) checkVoters(voters);
}

/** @throws {TypeError} If the nodes cannot be voters. */
function checkVoters(voters: readonly string[]): void {
  checkList("voters", voters, "a list of ids");
  if (canDecide(voters)) return;
  throw new TypeError(
    `Cannot use the voters ${
      voters.join(", ")
    }: name 1, 3, 5 or 7 different nodes`,
  );
}

class NodeCoordination implements Coordination {
  readonly isAlone: boolean;
  readonly counters: CoordinationCounters;
  readonly own: OwnRegisters | undefined;
  readonly registers: Registers;
  readonly #scope: Scope<CoordinationEvents>;
  readonly #locks: Locks;
  readonly #values: Values;
  readonly #jobs: Jobs;
  readonly #background: BackgroundWork;
  #ready: Promise<void> | null = null;

  /** `own` are the registers if this behaviour has made them, and has to close them. */
  constructor(
    scope: Scope<CoordinationEvents>,
    counters: Counts,
    registers: Registers,
    ttl: number,
    own?: OwnRegisters,
    readonly voters?: readonly string[],
  ) {
    const { id, clock, wallClock, random } = scope;
    this.isAlone = areInMemory(registers) || voters?.length === 1;
    this.counters = counters;
    this.own = own;
    this.#scope = scope;
    const background = this.#background = internalsOf(scope).work;
    const room = new Room(clock, registers, () => this.#locks.clean());
    const roomy = withRoom(
      areInMemory(registers)
        ? withoutOtherMemories(scope, registers)
        : registers,
      (key) => room.make(key),
    );
    this.registers = roomy;
    this.#values = new Values(roomy, scope.codec, PREFIX.value, counters);
    const database = databaseOf(own);
    const locks = this.#locks = new Locks(
      { id, clock, wallClock, random, registers: roomy, ttl, counters },
      (key) => void scope.emit("free", key).catch(() => {}),
      database?.roster,
    );
    database?.backend.instance.follow((hasLost) => {
      if (hasLost) locks.loseAll("the database has lost commits");
    }, scope.signal);
    this.#jobs = new Jobs({
      registers: roomy,
      clock,
      locks,
      background,
      scope,
      closedError: () => this.#closedError(),
      records: new Values(roomy, scope.codec, PREFIX.job, counters),
      time: new ClusterTime({
        clock,
        wallClock,
        ask: () =>
          scope.requestMany("time", undefined, { timeout: TIME_TIMEOUT }),
        isGuest: (id) => internalsOf(scope).isGuest(id),
      }),
    });
    scope.on("free", (key) => this.#locks.wake(String(key)));
    this.#clean();
    // Calls that wait for their turn end.
    scope.draining.addEventListener("abort", () => this.#locks.wakeAll());
    scope.defer(async () => {
      this.#locks.refuse(this.#closedError());
      // Nobody may take over while jobs and leaders of this node still work.
      await settledWithin(clock, background.ended(), WORK_TIMEOUT);
      const needsOthers = this.voters?.some((id) => id !== scope.id);
      const isCutOff = needsOthers && internalsOf(scope).node.hasLeft();
      const released = this.#locks.close(
        this.#closedError(),
        !isCutOff && own?.mayDecide?.(),
      );
      // Voters that close together are still members, but no longer answer each other.
      await (needsOthers
        ? settledWithin(clock, released, RELEASE_TIMEOUT)
        : released);
      await own?.close();
    }, { needsNodes: true });
  }

  get ready(): Promise<void> {
    const { usable, voters } = this;
    if (!voters) return usable;
    if (!this.#ready) {
      const ids = voters.length > 0 ? voters : undefined;
      const needed = { event: "hello", ids };
      this.#ready = readyInRollout(
        this.#scope,
        usable,
        needed,
        () => !hasLostDisk(this),
      );
      this.#ready.catch(() => {});
    }
    return this.#ready;
  }

  /** Resolves once this node can use it, also if others run without it. */
  get usable(): Promise<void> {
    return this.registers.ready;
  }

  /** Makes a call of the application, which need not await it. */
  #call<T>(work: () => Promise<T>): Promise<T> {
    return this.#scope.forProgram((async () => await work())());
  }

  lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return this.#scope.needsAwait(this.#call(() => {
      refuseUnknown(options, LOCK_OPTIONS);
      return this.#locks.acquire(PREFIX.lock + name, options.signal);
    }));
  }

  tryLock(name: string): Promise<Lock | null> {
    return this.#scope.needsAwait(
      this.#call(() => this.#locks.tryAcquire(PREFIX.lock + name)),
    );
  }

  lead(
    name: string,
    work: (lease: Lease) => unknown,
    options: LockOptions = {},
  ): Promise<void> {
    return this.#call(() => {
      refuseUnknown(options, LOCK_OPTIONS);
      return this.#lead(name, work, options);
    });
  }

  async #lead(
    name: string,
    work: (lease: Lease) => unknown,
    { signal }: LockOptions,
  ): Promise<void> {
    const { draining } = this.#scope;
    const ended = AbortSignal.any(signal ? [draining, signal] : [draining]);
    while (!ended.aborted) {
      const lock = await this.#locks.acquire(PREFIX.leader + name, ended)
        .catch((error) => {
          if (ended.aborted) return null;
          throw error;
        });
      if (lock === null) return;
      const lease = new WorkLease(lock, [ended]);
      const led = this.#background.hold(this.#leadOnce(lock, lease, work));
      if (await led) return;
    }
  }

  /** Does the work of a leader. Resolves to false if the lease was lost before it ended. */
  async #leadOnce(
    lock: Lock,
    lease: WorkLease,
    work: (lease: Lease) => unknown,
  ): Promise<boolean> {
    try {
      await work(lease);
      return lock.isHeld;
    } catch (error) {
      if (lock.isHeld && !lease.signal.aborted) throw error;
      return false;
    } finally {
      lease.end();
      await lock.release();
    }
  }

  once(
    name: string,
    work: (lease: Lease) => unknown,
    options: OnceOptions = {},
  ): Promise<boolean> {
    return this.#call(() => {
      refuseUnknown(options, ONCE_OPTIONS);
      return this.#jobs.once(name, work, options);
    });
  }

  get<T>(key: string): Promise<VersionedValue<T>> {
    return this.#call(() => {
      this.#assertOpen();
      return this.#values.get<T>(key);
    });
  }

  set(key: string, value: unknown, options?: SetOptions): Promise<number> {
    return this.#call(() => {
      refuseUnknown(options, SET_OPTIONS);
      this.#assertOpen();
      return this.#values.set(key, value, options);
    });
  }

  delete(key: string, options?: SetOptions): Promise<void> {
    return this.#call(async () => {
      refuseUnknown(options, SET_OPTIONS);
      this.#assertOpen();
      await this.#values.set(key, undefined, options);
    });
  }

  update<T>(key: string, change: (value: T | undefined) => T): Promise<T> {
    return this.#call(() => {
      this.#assertOpen();
      return this.#values.update(key, change);
    });
  }

  add(key: string, by: number, options?: AddOptions): Promise<number | null> {
    return this.#call(() => {
      refuseUnknown(options, ADD_OPTIONS);
      this.#assertOpen();
      return this.#values.add(key, by, options);
    });
  }

  close(): Promise<void> {
    return this.#scope.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Deletes what nodes that have failed left behind, about once in an hour for all nodes. */
  async #clean(): Promise<void> {
    const { clock, signal, random, members } = this.#scope;
    while (!signal.aborted) {
      const time = (0.5 + random()) * CLEAN_INTERVAL * (1 + members.size);
      await pause(clock, Math.min(time, MAX_CLEAN_INTERVAL), signal);
      if (signal.aborted) return;
      await this.#locks.clean().catch(() => {});
      await this.#jobs.clean().catch(() => {});
    }
  }

  #assertOpen(): void {
    if (this.#scope.signal.aborted) throw this.#closedError();
  }

  #closedError(): CoordinationError {
    const message = `"${this.#scope.name}" is closed`;
    const cause = new ClosedError(message);
    return new CoordinationError("closed", message, { cause });
  }
}
