/**
 * A store for the packages `express-session` and `@fastify/session`, so that a user who logs in at one
 * server is logged in at all.
 *
 * @module
 */
import { changesBetween, GRAIN, valueAt } from "../sessions/changes.ts";
import { hasConditionalSaves, SAVE_IF } from "../sessions/conditional.ts";
import { restored } from "../sessions/json.ts";
import type { SessionData, Sessions } from "../sessions/mod.ts";
import { DEFAULT_TTL, Snapshot } from "../sessions/snapshot.ts";

/** The result of a method of the store. */
export type Callback<T = void> = (error: unknown, value?: T) => void;

/** A session of `express-session` or `@fastify/session`. */
export interface ExpressSession {
  /** Its cookie. */
  readonly cookie: { readonly originalMaxAge?: number | null };
}

/** The class `Store` of `express-session`. */
// deno-lint-ignore no-explicit-any -- a class is extended only if its constructor takes any[]
export type StoreClass = abstract new (...args: any[]) => {
  createSession(request: never, session: never): ExpressSession;
};

/** A store of `@fastify/session`. */
export interface FastifySessionStore {
  /** Reads a session. */
  get(id: string, callback: (error: unknown, session?: never) => void): void;
  /** Saves what a request has changed. */
  set(id: string, session: object, callback?: Callback): void;
  /** Ends a session. */
  destroy(id: string, callback?: Callback): void;
  /** Saves as `set` does, or fails with the code `ENOENT` if the session has ended or has another generation. */
  compareAndSet(
    id: string,
    generation: string,
    session: object,
    callback?: Callback,
  ): void;
}

/** Path of the generation, which each `regenerate()` of Fastify changes. It defaults to the id of the session. */
const GENERATION = ["__fastifySessionMetadata", "generation"];

/**
 * The field that links the result of `get`, and copies of it, to its snapshot. It is no symbol, because
 * Fastify copies only string keys into its own session object.
 */
const ORIGIN = "devts:origin";

/** The snapshot that a session object is based on. JSON leaves it out. */
class Origin {
  readonly #id: string;
  readonly #snapshot: Promise<Snapshot | undefined>;

  /** @param snapshot Is pending while a save is. */
  constructor(id: string, snapshot: Promise<Snapshot | undefined>) {
    this.#id = id;
    this.#snapshot = snapshot;
  }

  static of(id: string, data: object): Origin {
    const snapshot = new Snapshot(id, data, ttlOf(data));
    return new Origin(id, Promise.resolve(snapshot));
  }

  get id(): string {
    return this.#id;
  }

  get snapshot(): Promise<Snapshot | undefined> {
    return this.#snapshot;
  }

  toJSON(): undefined {
    return undefined;
  }
}

/** The methods that both middlewares call. */
class SessionStore implements FastifySessionStore {
  readonly #sessions: Sessions;
  /** Takes precedence over the field, which an application may overwrite with that of another session. */
  readonly #origins = new WeakMap<object, Origin>();

  constructor(sessions: Sessions) {
    this.#sessions = sessions;
  }

  get(id: string, callback: (error: unknown, session?: never) => void): void {
    const read = async (): Promise<SessionData | null> => {
      const stored = await this.#sessions.get(id);
      const data = stored && restored<SessionData>(stored);
      return data && { ...data, [ORIGIN]: Origin.of(id, data) };
    };
    settle(read(), callback);
  }

  set(id: string, session: object, callback?: Callback): void {
    settle(this.#save(id, session), callback);
  }

  compareAndSet(
    id: string,
    generation: string,
    session: object,
    callback?: Callback,
  ): void {
    settle(this.#save(id, session, generation), callback);
  }

  destroy(id: string, callback?: Callback): void {
    settle(this.#sessions.end(id), callback);
  }

  /** Saves the cookie if it has changed. The ttl was renewed when the request read the session. */
  async touch(id: string, session: ExpressSession): Promise<void> {
    const before = await this.#originOf(id, session)?.snapshot;
    const { cookie = {} } = before?.data() ?? {};
    const after = new Snapshot(id, { cookie: session.cookie }, ttlOf(session));
    const data = after.data();
    const drift = Math.abs(expiryOf(data) - expiryOf({ cookie }));
    const isChanged = drift > after.ttl / GRAIN ||
      changesBetween(cookie, data.cookie).some(({ path }) =>
        path[0] !== "expires" && path[0] !== "originalMaxAge"
      ) ||
      // Express recomputes the age from the clock, and may lose a millisecond.
      !(Math.abs(after.ttl - (before?.ttl ?? NaN)) <= after.ttl / 1_000);
    if (isChanged) await this.#sessions.change(id, { cookie }, data, after.ttl);
  }

  /** Builds a session of Express from data, without the field that applications would see and copy. */
  adopt<S extends object>(data: object, build: () => S): S {
    const field: unknown = Reflect.get(data, ORIGIN);
    const origin = field instanceof Origin ? field : null;
    const session = build();
    Reflect.deleteProperty(session, ORIGIN);
    const id = String(Reflect.get(session, "id"));
    this.#origins.set(session, origin ?? Origin.of(id, session));
    return session;
  }

  #originOf(id: string, session: object): Origin | undefined {
    const origins: unknown[] = [
      this.#origins.get(session),
      Reflect.get(session, ORIGIN),
    ];
    return origins.filter((origin) => origin instanceof Origin)
      .find((origin) => origin.id === id);
  }

  /** Stores a session after the earlier saves of the same object. */
  async #save(
    id: string,
    session: object,
    generation?: string,
  ): Promise<void> {
    const after = new Snapshot(id, session, ttlOf(session));
    const before = this.#originOf(id, session)?.snapshot ??
      Promise.resolve(undefined);
    const saved = before.then((old) => this.#store(after, old, generation));
    // After a save that fails, the next one also sends its changes.
    const origin = new Origin(id, saved.then(() => after, () => before));
    this.#origins.set(session, origin);
    if (ORIGIN in session) Reflect.set(session, ORIGIN, origin);
    await saved;
  }

  /** Checks the expected generation, or else the one that was read, so that no save crosses a login. */
  async #store(
    after: Snapshot,
    before: Snapshot | undefined,
    expected: string | undefined,
  ): Promise<void> {
    const sessions = this.#sessions;
    const generation = expected ?? (before && generationOf(before));
    if (generation === undefined) return await after.save(sessions, before);
    if (!hasConditionalSaves(sessions)) {
      throw new TypeError(
        "Cannot save a session: pass the result of `node.use(name, sessions())` to fastifySessionStore(), or a copy such as `{ ...all }`",
      );
    }
    const { id, ttl } = after;
    const data = after.data();
    const oneOf = generation === id ? [id, null] : [generation];
    // A new generation keeps nothing that other requests have stored in the old one.
    const isSame = (valueAt(data, GENERATION) ?? id) === generation;
    const old = isSame ? before?.data() : undefined;
    const condition = { path: GENERATION, oneOf };
    if (await sessions[SAVE_IF](id, condition, old, data, ttl)) return;
    throw Object.assign(
      new Error("Cannot save a session: it has ended, or was regenerated"),
      { code: "ENOENT" },
    );
  }
}

/**
 * Returns a store for `express-session`. Concurrent requests of one user can change different fields, and
 * none brings a session back after a logout. The same holds for code that calls `get`, changes the data,
 * and passes it to `set`.
 *
 * @example
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { expressSessionStore } from "@devts/devts/adapters/express-session";
 * import { sessions } from "@devts/devts/sessions";
 * import { memoryStorage } from "@devts/devts/storage";
 * import session from "express-session";
 *
 * await using node = createNode({ cluster: "shop", storage: memoryStorage() });
 * const all = node.use("sessions", sessions());
 * const middleware = session({
 *   store: expressSessionStore(all, session.Store),
 *   secret: "the key of the cookies",
 *   cookie: { maxAge: 3_600_000 }, // an hour without a request
 *   rolling: true, // each response renews the cookie
 *   resave: false,
 *   saveUninitialized: false,
 * });
 * console.log(typeof middleware); // for app.use()
 * ```
 *
 * @param Store The class `Store` of your `express-session`.
 */
export function expressSessionStore<C extends StoreClass>(
  sessions: Sessions,
  Store: C,
): InstanceType<C> {
  const store = new SessionStore(sessions);
  abstract class DevtsStore extends Store {
    override createSession(request: never, data: never): ExpressSession {
      return store.adopt(data, () => super.createSession(request, data));
    }

    get(id: string, callback: Callback<SessionData | null>): void {
      store.get(id, callback);
    }

    set(id: string, session: ExpressSession, callback?: Callback): void {
      store.set(id, session, callback);
    }

    touch(id: string, session: ExpressSession, callback?: Callback): void {
      settle(store.touch(id, session), callback);
    }

    destroy(id: string, callback?: Callback): void {
      store.destroy(id, callback);
    }
  }
  return Reflect.construct(DevtsStore, []);
}

/**
 * Returns a store for `@fastify/session` 11.2 or later, with the guarantees of {@linkcode expressSessionStore}.
 *
 * Nothing is saved if the session has expired or ended during the request, or another request
 * has regenerated it. Your own `save()`, `regenerate()` or `set` then fails with `ENOENT`. The automatic save does
 * not fail, but clears the cookie.
 *
 * Sessions and results of the store's `get` have a field `devts:origin`, which tracks changes. JSON omits it.
 *
 * @example
 * ```ts ignore
 * import { fastifySessionStore } from "@devts/devts/adapters/express-session";
 * import cookie from "@fastify/cookie";
 * import fastifySession from "@fastify/session";
 * import fastify from "fastify";
 *
 * const secret = "the key of the cookies, of 32 characters or more";
 * await fastify().register(cookie).register(fastifySession, { store: fastifySessionStore(all), secret });
 * ```
 */
export function fastifySessionStore(sessions: Sessions): FastifySessionStore {
  return new SessionStore(sessions);
}

function generationOf(snapshot: Snapshot): string | undefined {
  const generation = valueAt(snapshot.data(), GENERATION);
  return typeof generation === "string" ? generation : undefined;
}

/** Returns a field of a session's cookie. */
function cookieField(session: object, name: string): unknown {
  const cookie: unknown = Reflect.get(session, "cookie");
  const isCookie = typeof cookie === "object" && cookie !== null;
  return isCookie ? Reflect.get(cookie, name) : undefined;
}

/** Returns the time at which the cookie expires, in ms since 1970, or `NaN`. */
function expiryOf(session: object): number {
  const expires = cookieField(session, "expires");
  const isTime = typeof expires === "string" || expires instanceof Date;
  return isTime ? new Date(expires).getTime() : NaN;
}

function ttlOf(session: object): number {
  const age = cookieField(session, "originalMaxAge");
  if (typeof age === "number" && Number.isFinite(age)) return age;
  const left = expiryOf(session) - Date.now();
  return Number.isNaN(left) ? DEFAULT_TTL : left;
}

function settle<T>(
  promise: Promise<T>,
  callback: ((error: unknown, value?: never) => void) | undefined,
): void {
  promise.then(
    (value) => callback?.(null, value as never),
    (error) => callback?.(error),
  );
}
