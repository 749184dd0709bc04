/** Public types of `coordination()`. */
import type { Instant } from "../common/temporal.ts";
import type { Storage } from "../storage/types.ts";
import type { CoordinationCounters } from "./counters.ts";
import type { Lease, Lock } from "./locks.ts";
import type { Registers, RegistersFactory } from "./registers.ts";

/** Options of {@linkcode coordination}. Without `voters` and `registers`, the `storage` and `voters` of the node apply. */
export interface CoordinationOptions {
  /**
   * The ids of the nodes that decide: 1, 3, 5 or 7, and the same list on all nodes. More than half
   * of them must be up. Other nodes of the cluster can use the coordination, too.
   *
   * A single voter gets others beside it if those are started with a longer list.
   */
  readonly voters?: readonly string[];
  /** The storage of the votes. Voters need one; give it a file of its own. */
  readonly storage?: Storage;
  /**
   * `true` to go on with the newest of the voters' files, although changes may be missing: if all
   * files were restored from copies, or if only one is left. Also to begin without the voters of other
   * servers that this one has used.
   *
   * @default {that of the node}
   */
  readonly acceptLoss?: boolean;
  /** Another system that decides, instead of voters, such as `natsRegisters()`. */
  readonly registers?: Registers | RegistersFactory;
  /**
   * Time without a heartbeat of this node after which others take over its locks, in ms: from 1 s to
   * 10 min.
   *
   * @default {10_000}
   */
  readonly ttl?: number;
}

/** Options of {@linkcode Coordination.lock} and {@linkcode Coordination.lead}. */
export interface LockOptions {
  /** Ends the call. */
  readonly signal?: AbortSignal;
}

/** Options of {@linkcode Coordination.once}. */
export interface OnceOptions extends LockOptions {
  /**
   * The run of a repeated job: its scheduled time, or a number that rises from run to run. All
   * nodes must pass the same one. When a run is done, all earlier ones count as done, too.
   * Without it, the job runs once, as long as a node asks for it at least every 30 days.
   *
   * @default {0}
   */
  readonly due?: Instant | number;
}

/** Options of {@linkcode Coordination.set}. */
export interface SetOptions {
  /** Sets the value only if it has not changed since this version. */
  readonly since?: number;
}

/** Options of {@linkcode Coordination.add}. */
export interface AddOptions {
  /** Minimum of the sum. @default {-Infinity} */
  readonly min?: number;
  /** Maximum of the sum. @default {Infinity} */
  readonly max?: number;
}

/** A value, and a version since which it has not changed. */
export interface VersionedValue<T> {
  /** The value; `undefined` if there is none. */
  readonly value: T | undefined;
  /** The version, for the option `since` of {@linkcode Coordination.set}. */
  readonly version: number;
}

/**
 * Lets nodes agree: on locks, on a leader, on jobs that run once, and on values.
 *
 * All methods reject with a {@linkcode CoordinationError}, which has a `reason`.
 *
 * A node that drains aborts the signals of `lead` and `once`. It releases their locks when the work has
 * ended, or when the drain times out. `node.close()` waits up to 1 s for the work.
 *
 * @example
 * ```ts ignore
 * import { createNode } from "@devts/devts";
 * import { coordination } from "@devts/devts/coordination";
 * import { memoryStorage } from "@devts/devts/storage";
 *
 * await using node = createNode({ cluster: "shop", storage: memoryStorage() });
 * const one = node.use("one", coordination());
 * await node.start();
 * ```
 */
export interface Coordination extends AsyncDisposable {
  /**
   * Resolves once this node can use it. On a voter, this also means that the node has its vote:
   * wait for it before you restart the next one. If voters run without it, as a new version of the
   * application adds it, this resolves after 10 s.
   */
  readonly ready: Promise<void>;
  /** `true` if this node decides alone: as the only voter, or with `memoryRegisters()`. */
  readonly isAlone?: boolean;
  /** The counters of this node. */
  readonly counters: CoordinationCounters;
  /**
   * Waits for a lock and takes it. Those who wait get it in no particular order. Without a
   * majority of the voters, the call waits for them; use `signal` to limit the time.
   *
   * @example
   * ```ts ignore
   * await using lock = await one.lock("prices", { signal: AbortSignal.timeout(30_000) });
   * console.log(lock.isHeld); // prints true
   * ```
   */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  /**
   * Takes a lock if it is free. Resolves to `null` if it is not. A lock of a node that has failed is
   * free after 1.5 × its `ttl`. The call may then take up to that `ttl`, to be sure that the holder is silent.
   *
   * @example
   * ```ts ignore
   * await using lock = await one.tryLock("prices");
   * console.log(await one.tryLock("prices")); // prints null
   * ```
   */
  tryLock(name: string): Promise<Lock | null>;
  /**
   * Runs `work` on one of the nodes that call this. If that node fails or is cut off, another one
   * takes over. Resolves once `work` has returned on this node, or `signal` has aborted and
   * `work` has ended. If the lease was lost meanwhile, the node waits for its next turn.
   *
   * @example
   * ```ts ignore
   * await one.lead("billing", ({ signal, token }) => {
   *   if (!signal.aborted) console.log("bill, and write with the token", token);
   * });
   * ```
   *
   * @returns Rejects if `work` does.
   */
  lead(
    name: string,
    work: (lease: Lease) => unknown,
    options?: LockOptions,
  ): Promise<void>;
  /**
   * Runs a job on one of the nodes that call this. Resolves when the job is done: to true if it
   * ran here. If its node fails halfway, another one starts the job again. It also does if the node
   * drains or loses the lease, and the job then throws or has read from `signal` that it must stop.
   * Otherwise, a job that returns is done. One that throws is not: the next call of any node runs it again.
   *
   * @example
   * ```ts ignore
   * await one.once("announce 2.0", () => console.log("2.0 is live")); // prints 2.0 is live
   * ```
   *
   * @returns Rejects if `work` does.
   */
  once(
    name: string,
    work: (lease: Lease) => unknown,
    options?: OnceOptions,
  ): Promise<boolean>;
  /**
   * Returns the newest value of a key, and its version.
   *
   * @example
   * ```ts ignore
   * const { value = "open", version } = await one.get<string>("mode");
   * ```
   */
  get<T>(key: string): Promise<VersionedValue<T>>;
  /**
   * Sets a value, or deletes it with `undefined`. Resolves to the new version.
   *
   * With `since`, it is a compare-and-set: it rejects with the reason `changed` if the value has changed
   * since that version.
   *
   * @example
   * ```ts ignore
   * const { version } = await one.get("mode");
   * await one.set("mode", "closed", { since: version });
   * ```
   */
  set(key: string, value: unknown, options?: SetOptions): Promise<number>;
  /**
   * Deletes a value or a number of {@linkcode Coordination.add}, which makes room for others.
   *
   * @example
   * ```ts ignore
   * await one.delete("seats");
   * ```
   */
  delete(key: string, options?: SetOptions): Promise<void>;
  /**
   * Replaces a value by the result of `change`, which is called again if another node was faster.
   * Resolves to the new value.
   *
   * @example
   * ```ts ignore
   * await one.update<string[]>("regions", (all = []) => [...all, "eu"]);
   * ```
   */
  update<T>(key: string, change: (value: T | undefined) => T): Promise<T>;
  /**
   * Adds to a number that begins at 0. Resolves to the sum. Resolves to `null`, and adds nothing,
   * if the sum would be outside the bounds.
   *
   * @example
   * ```ts ignore
   * console.log(await one.add("seats", 1, { max: 100 })); // prints 1
   * ```
   */
  add(key: string, by: number, options?: AddOptions): Promise<number | null>;
  /**
   * Releases all locks and ends the behaviour. Further calls do nothing.
   *
   * @example
   * ```ts ignore
   * await one.close();
   * ```
   */
  close(): Promise<void>;
}
