/** The beginnings of keys in registers. They separate the kinds of keys from each other. */
export const PREFIX = {
  /** Sessions, each with the `ttl` of its node. */
  session: "s/",
  /** Locks. Their values name a session. */
  lock: "l/",
  /** The locks of leaders. */
  leader: "e/",
  /** The locks of jobs that run. */
  running: "o/",
  /** The last runs of jobs. */
  job: "j/",
  /** Values of the application. */
  value: "v/",
  /** Keys that never have a value. */
  nothing: "n/",
} as const;

/** The beginning of the names of the values that hold the tables of objects. */
export const OBJECT_TABLES = "objects/";

/** Prefixes of all keys that name the session of a holder. */
export const LOCK_PREFIXES: readonly string[] = [
  PREFIX.lock,
  PREFIX.leader,
  PREFIX.running,
];

/** Returns true if a key belongs to a lock, a leader or a session. */
export function isOfLocks(key: string): boolean {
  return key.startsWith(PREFIX.session) ||
    LOCK_PREFIXES.some((prefix) => key.startsWith(prefix));
}
