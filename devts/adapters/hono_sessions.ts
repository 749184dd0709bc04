/**
 * A store for the package `hono-sessions`, so that a user who logs in at one server is logged in at all.
 *
 * @module
 */
import { changesBetween, GRAIN } from "../sessions/changes.ts";
import { restored } from "../sessions/json.ts";
import type { SessionData, Sessions } from "../sessions/mod.ts";
import { DEFAULT_TTL, Snapshot } from "../sessions/snapshot.ts";

/**
 * Longest time for which a new session without data is kept, in ms. It must exist, or the middleware gives each request
 * a new cookie, and that of a slow request replaces the one of a login. But every crawler creates some.
 */
const EMPTY_TTL = 3_600_000;

/** A session of `hono-sessions`. */
export interface HonoSession {
  /** The values that the application has set. */
  _data: Record<string, { value: unknown; flash: boolean }>;
  /** Time of its expiry, if it has one. */
  _expire: string | null;
  /** Whether it ends with this request. */
  _delete: boolean;
  /** Time of the last request. */
  _accessed: string | null;
}

/** A store of `hono-sessions`. */
export interface HonoSessionStore {
  /** Returns a session. */
  getSessionById(id?: string): Promise<HonoSession | null>;
  /** Creates a session. */
  createSession(id: string, data: HonoSession): Promise<void>;
  /** Stores what a request has changed. */
  persistSessionData(id: string, data: HonoSession): Promise<void>;
  /** Ends a session. */
  deleteSession(id: string): Promise<void>;
}

/**
 * Returns a store for `hono-sessions`. Concurrent requests of one user can change different fields, and
 * none brings a session back after a logout.
 *
 * @example
 * ```ts
 * import { createNode } from "@devts/devts";
 * import { honoSessionStore } from "@devts/devts/adapters/hono-sessions";
 * import { sessions } from "@devts/devts/sessions";
 * import { memoryStorage } from "@devts/devts/storage";
 * import { Hono } from "hono";
 * import { sessionMiddleware } from "hono-sessions";
 *
 * await using node = createNode({ cluster: "shop", storage: memoryStorage() });
 * const store = honoSessionStore(node.use("sessions", sessions()));
 * const app = new Hono();
 * app.use("*", sessionMiddleware({ store, expireAfterSeconds: 3_600 }));
 * ```
 *
 * @param options `expireAfterSeconds` overrides that of the middleware. Without either, it is one day.
 */
export function honoSessionStore(
  sessions: Sessions,
  { expireAfterSeconds }: { readonly expireAfterSeconds?: number } = {},
): HonoSessionStore {
  /** What each request has read. */
  const snapshots = new WeakMap<object, Snapshot>();
  /** The error of a read that has failed in this turn of the event loop. */
  let outage: { readonly error: unknown } | null = null;

  const ttlOf = (session: object): number => {
    if (expireAfterSeconds !== undefined) return expireAfterSeconds * 1_000;
    const left = expiryOf(session) - Date.now();
    return Number.isNaN(left) ? DEFAULT_TTL : Math.ceil(left / 1_000) * 1_000;
  };
  const save = async (id: string, session: HonoSession): Promise<void> => {
    const known = snapshots.get(session);
    const before = known?.id === id ? known : undefined;
    // A later request may overlap a login, whose time it must not shorten.
    const isVisit = !before && Object.keys(session._data).length === 0;
    const ttl = Math.min(ttlOf(session), isVisit ? EMPTY_TTL : Infinity);
    const old = before?.data();
    const grain = Math.max(0, ttl / GRAIN);
    const after = new Snapshot(id, withSlack(session, old, grain), ttl);
    if (old && isSame(old, after.data(), grain)) return;
    await after.save(sessions, before);
    snapshots.set(session, after);
  };
  return {
    async getSessionById(id = "") {
      try {
        const data = id === "" ? null : await sessions.get(id);
        if (data === null) return null;
        // The middleware changes this object, and returns it to persistSessionData.
        const session = restored<HonoSession>(data);
        const ttl = Math.max(1, ttlOf(session));
        snapshots.set(session, new Snapshot(id, session, ttl));
        return session;
      } catch (error) {
        outage = { error };
        setTimeout(() => outage = null);
        throw error;
      }
    },
    async createSession(id, session) {
      // The middleware takes a failed read for a missing session, and at once creates one. If that
      // succeeded, the new cookie would log the user out.
      if (outage && !snapshots.has(session)) throw outage.error;
      // It saves a blank session again before it answers.
      const isBlank = !snapshots.has(session) && session._accessed === null &&
        Object.keys(session._data).length === 0;
      if (!isBlank) await save(id, session);
    },
    persistSessionData: save,
    deleteSession: (id) => sessions.end(id),
  };
}

/** Returns the time at which the middleware ends a session, in ms since 1970, or `NaN`. */
function expiryOf(session: object): number {
  const expire: unknown = Reflect.get(session, "_expire");
  return typeof expire === "string" ? Date.parse(expire) : NaN;
}

/** Returns a session whose new expiry is `grain` ms later, so that requests that only read need not save it. */
function withSlack(
  session: HonoSession,
  before: SessionData | undefined,
  grain: number,
): HonoSession {
  if (session._expire === before?._expire) return session;
  const later = new Date(expiryOf(session) + grain);
  return { ...session, _expire: later.toJSON() };
}

/** Returns `true` if a session has the same values, and its expiry has moved by less than `grain` ms. */
function isSame(
  before: SessionData,
  after: SessionData,
  grain: number,
): boolean {
  const isNear = before._expire === after._expire ||
    Math.abs(expiryOf(after) - expiryOf(before)) < grain;
  return isNear && changesBetween(before._data, after._data).length === 0;
}
