/** The base of the classes that users write. */
import { dateOf, type Instant } from "../../common/temporal.ts";
import { atCall } from "../../errors.ts";
import type { ObjectLog } from "../log/object_log.ts";
import type { Log } from "../log/types.ts";
import type { Item } from "../outbox/addresses.ts";
import type { Publisher } from "../outbox/types.ts";
import type { Store } from "../owner/store/key_store.ts";
import type { Segments } from "../owner/store/segments.ts";

/** Returns true if the watchers on a node get an event. */
export type NodeChoice = (node: string) => boolean;

/** Work for {@linkcode KeyedObject.exclusive} that says whether it is still needed once its caller has given up. */
export interface ExclusiveWork<T> {
  /** The function to run. */
  readonly work: () => T | Promise<T>;
  /**
   * If `true`, the work does not begin if the call has timed out or was aborted, and `exclusive` rejects with a
   * `TimeoutError`. That applies only if the method has done nothing else. If `false`, late work runs without a warning.
   *
   * Return or await the promise in that method, and do not share it with other calls. Put any cleanup in a `finally`
   * around `exclusive`, not inside `work`. A retry with the same `idempotencyKey` keeps the place of a call that
   * still waits. After a drop, it runs the method again. `expiredCalls` counts the drops.
   */
  readonly dropIfAbandoned: boolean;
}

/** Keeps the ids of requests through an outage: see `placement/uptime.ts`. */
export interface Grace {
  /**
   * Returns the time for which an id stays although its window has ended at `due`, in ms, or 0. Ask again after that
   * time. The arguments are in ms since 1970.
   */
  left(due: number, now: number): number;
}

/** What an object gets from the node that owns it. */
export interface ObjectContext {
  readonly key: string;
  readonly store: Required<Store>;
  readonly token: number;
  readonly signal: AbortSignal;
  readonly drainSignal: AbortSignal;
  readonly alarm: number | null;
  /** With `isFor`, only the watchers on the nodes that it chooses get the event. Positions then differ between nodes. */
  emit(event: unknown, isFor?: NodeChoice): void;
  publish(args: readonly unknown[]): void;
  /** Adds items to the outbox, even if that is full. */
  post(items: readonly Item[]): void;
  /** @throws {RangeError} If the outbox is full. `what` starts the message. */
  checkOutbox(what: string): void;
  /** `true` while the outbox has items, and while it is full. */
  readonly isPublishing: boolean;
  readonly isOutboxFull: boolean;
  /** Time for which the object stays in memory beyond `idle`, in ms. */
  linger: number;
  setAlarm(at: number | null): void;
  exclusive<T>(work: (() => T | Promise<T>) | ExclusiveWork<T>): Promise<T>;
  readonly segments: Segments;
  readonly grace?: Grace | undefined;
  /** The log, if the class has one. */
  readonly log?: ObjectLog | null;
  /** Resolves once all changes so far are committed, or to false if the object has ended before. */
  committed(): Promise<boolean>;
  /** Does the same, and then waits for a valid lease: an owner that was paused meanwhile may have a successor. */
  confirmed(): Promise<boolean>;
  /** `true` while the partition waits for its methods, to move to another node. Long work should not begin. */
  readonly isLeaving: boolean;
}

/** The part of its context that the base classes use. */
export interface InstanceContext extends
  Pick<
    ObjectContext,
    | "key"
    | "store"
    | "token"
    | "signal"
    | "drainSignal"
    | "alarm"
    | "emit"
    | "publish"
    | "setAlarm"
    | "exclusive"
  > {
  readonly log?: (Log<unknown> & Pick<ObjectLog, "page">) | null | undefined;
}

/** The contexts of the object that is being created, and of its instance. */
let creating: { object: ObjectContext; instance: InstanceContext } | null =
  null;

/** Returns the context of the object that is being created. A built-in class calls it before `super()`. */
export function nextContext(): ObjectContext {
  if (creating === null) throw new TypeError("No object is being created");
  return creating.object;
}

/** Returns the context of an object. */
export let contextOf: (object: KeyedObject<never>) => InstanceContext;

/** Has the method `publish`, with the overloads of {@linkcode Publisher}. */
const Base: abstract new () => Publisher = class {
  publish(this: KeyedObject, ...args: unknown[]): void {
    contextOf(this).publish(args);
  }
};

/**
 * Keeps `Base` out of the documentation.
 *
 * @internal
 */
abstract class Publishing extends Base {}

/**
 * The base of classes whose objects have one owner in the cluster: a room, a document, a cart. Other
 * nodes call the methods of the class; those whose names begin with `on` and a capital letter are for
 * the cluster only. Their arguments and results are data that the codec of the node encodes.
 *
 * An object is created at the first call of its key, and is evicted when it was not used for a
 * while. What it has to remember belongs in {@linkcode KeyedObject.store}. A method without `await`
 * runs to its end before another one of the object starts.
 *
 * `DefinedObject` extends this class.
 *
 * @example
 * ```ts ignore
 * class Room extends DefinedObject {
 *   rename(title: string): void {
 *     this.store.set("title", title);
 *   }
 * }
 * const rooms = define.objects("rooms", Room);
 * ```
 *
 * @typeParam E The events that {@linkcode KeyedObject.emit} sends to those who watch the key.
 */
export abstract class KeyedObject<E = unknown> extends Publishing {
  readonly #context: InstanceContext;

  static {
    contextOf = (object) => object.#context;
  }

  /** Is called by the node that owns the key. */
  constructor() {
    super();
    if (creating === null) {
      const error = new TypeError(
        `Cannot create a ${new.target.name} with "new": get it from objects(${new.target.name}, …), by its key, or from its mounted definition`,
      );
      Error.captureStackTrace?.(error, new.target);
      throw error;
    }
    this.#context = creating.instance;
    creating = null;
  }

  /** The key of this object. */
  get key(): string {
    return this.#context.key;
  }

  /** The stored data of this object. */
  get store(): Required<Store> {
    return this.#context.store;
  }

  /**
   * Rises from owner to owner. Send it with each write to another system, and let that refuse lower
   * ones: a process that was stopped may continue in the middle of a method.
   */
  get token(): number {
    return this.#context.token;
  }

  /** Aborts when this object is evicted. From then on, it cannot change its data. */
  get signal(): AbortSignal {
    return this.#context.signal;
  }

  /**
   * Aborts when the server of this object begins to shut down, or with `signal`. The shutdown waits for methods that
   * run, so pass it to long work. The object can still store its progress. An `onAlarm` that has read this
   * property may stop early at the abort. So its alarm stays, whatever it returns, unless it has set or deleted that.
   * The option `doneOnReturn` turns this rule off.
   */
  get drainSignal(): AbortSignal {
    return this.#context.drainSignal;
  }

  /** Time of the next alarm, in ms since 1970; `null` if there is none. An alarm that fires is not the next one. */
  get alarm(): number | null {
    return this.#context.alarm;
  }

  /**
   * Sends an event to all who watch the key, after the changes before it are committed. Each watcher gets
   * it once, in order.
   *
   * @example
   * ```ts ignore
   * this.emit("Ada has joined");
   * ```
   */
  emit(event: E): void {
    this.#context.emit(event);
  }

  /**
   * Sets the time at which `onAlarm` is called, in ms since 1970, or deletes it with `null`. An object
   * has one alarm. It is stored with the changes of this moment, or in `onAlarm` once that hook has succeeded. The class
   * must have an `onAlarm`.
   *
   * @example
   * ```ts ignore
   * class Offer extends DefinedObject {
   *   open(): void {
   *     this.setAlarm(Date.now() + 60_000);
   *   }
   *   override onAlarm(): void {
   *     this.store.set("isOver", true);
   *   }
   * }
   * const offers = define.objects("offers", Offer);
   * ```
   */
  setAlarm(at: number | Instant | null): void {
    this.#context.setAlarm(at === null ? null : Number(dateOf(at)));
  }

  /**
   * Runs `work` after all earlier calls of this method have ended, for changes with an `await` in
   * between. Do not await it inside `work`: each would wait for the other. The inner one rejects after the
   * `timeout` of the objects, unless a callback of other code calls it, such as of a connection pool.
   * Then it hangs until a restart.
   *
   * @example
   * ```ts ignore
   * await this.exclusive(async () => {
   *   const last = this.store.get<Uint8Array>("hash") ?? [];
   *   const next = await crypto.subtle.digest("SHA-256", Uint8Array.from(last));
   *   this.store.set("hash", new Uint8Array(next));
   * });
   * ```
   */
  exclusive<T>(work: (() => T | Promise<T>) | ExclusiveWork<T>): Promise<T> {
    if (typeof work === "function") return this.#context.exclusive(work);
    if (typeof work?.work !== "function") {
      const error = new TypeError(
        "Cannot run exclusive work: pass a function, such as `() => this.save()`",
      );
      throw atCall(error, this.exclusive);
    }
    if (typeof work.dropIfAbandoned !== "boolean") {
      const error = new TypeError(
        "Cannot run exclusive work: dropIfAbandoned must be true or false",
      );
      throw atCall(error, this.exclusive);
    }
    return this.#context.exclusive(work);
  }

  /**
   * Runs at the time of the alarm, at least once. It starts after the changes before it are committed, and never
   * while an earlier call runs.
   *
   * If it throws, it is retried with backoff, unless it has deleted the alarm, or another call has changed that.
   * If it crashes its process, the pauses
   * grow to an hour. It has no time limit, but `slowHooks` counts a call that takes longer than `timeout`. If the
   * next alarm is also overdue by that time, the node reports a failure.
   *
   * @example
   * ```ts ignore
   * class Reservation extends DefinedObject {
   *   override onAlarm(): void {
   *     this.store.clear(); // it has expired
   *   }
   * }
   * ```
   */
  onAlarm(): unknown {
    return;
  }

  /**
   * Is called before this object is evicted, as it was not used for a while. It can store fields that are
   * worth a write. If the node of the object fails or closes, it is not called.
   *
   * @example
   * ```ts ignore
   * class Page extends DefinedObject {
   *   views = this.store.get<number>("views") ?? 0;
   *   override onIdle(): void {
   *     this.store.set("views", this.views);
   *   }
   * }
   * ```
   */
  onIdle(): unknown {
    return;
  }

  /**
   * Returns what a new watcher gets first. It must not be `async`. If it throws, it is retried every 2 s.
   *
   * @example
   * ```ts ignore
   * class Poll extends DefinedObject {
   *   override onWatch(): string[] {
   *     return this.store.list<string>("vote/");
   *   }
   * }
   * ```
   */
  onWatch(): unknown {
    return;
  }
}

/**
 * Marks a class, as a static field, whose keys are mostly called once, such as addresses. Its objects stay
 * in memory for `idle` only from their second call on, so that a scan of keys cannot fill the heap.
 */
export const SCANNED: unique symbol = Symbol("scanned");

/** A class of objects. */
export type ObjectClass<T extends KeyedObject<never>> = new () => T;

/** Creates an object for the owner of its key. */
export function createObject<T extends KeyedObject<never>>(
  Class: ObjectClass<T>,
  object: ObjectContext,
  instance: InstanceContext = object,
): T {
  creating = { object, instance };
  try {
    return new Class();
  } finally {
    creating = null;
  }
}

/** Returns the methods of a class that other nodes may call. */
export function remoteMethods(
  Class: ObjectClass<KeyedObject<never>>,
): ReadonlySet<string> {
  const names = new Set<string>();
  for (
    let prototype: object | null = Class.prototype;
    prototype !== null && prototype !== KeyedObject.prototype;
    prototype = Object.getPrototypeOf(prototype)
  ) {
    const members = Object.getOwnPropertyDescriptors(prototype);
    for (const [name, { value }] of Object.entries(members)) {
      const isRemote = typeof value === "function" && name !== "constructor" &&
        !/^on[A-Z]/.test(name) &&
        !(name in KeyedObject.prototype);
      if (isRemote) names.add(name);
    }
  }
  return names;
}
