/** Decides whose requests the gateway answers: origins, users and their limits. */
import { hash } from "node:crypto";
import type { Definition, Rule } from "./definition.ts";
import { Refusal } from "./errors.ts";
import type { Incoming } from "./http.ts";

/** Time for which the requests of a user are counted, in ms. */
const WINDOW = 10_000;
/** Maximum number of users that are counted in a window. With more, the next one starts early. */
const MAX_USERS = 100_000;

/** The sender of a request. */
export interface Caller {
  readonly user: unknown;
  readonly id: string;
}

/**
 * Returns the origin of a request from a listed other one, and `null` if it is from the gateway's own, or from
 * no browser.
 *
 * @throws {Refusal} If the origin is not listed.
 */
export function listedOrigin(
  incoming: Incoming,
  origins: ReadonlySet<string>,
): string | null {
  const origin = incoming.header("origin");
  if (origin !== null && origins.has(origin)) return origin;
  // Unlike Host, this header passes proxies unchanged. Browsers send it over HTTPS and to localhost.
  const site = incoming.header("sec-fetch-site");
  if (site === "same-origin" || site === "none") return null;
  if (site === null) {
    if (origin === null) return null;
    const own = incoming.header("x-forwarded-host") ?? incoming.header("host");
    if (URL.parse(origin)?.host === own) return null;
  }
  throw new Refusal(
    403,
    "Pages of this origin may not use the gateway: list it in `origins`",
    "origin",
  );
}

/** Returns the caller for a result of `authorize`. @throws {Refusal} If that is no user. */
export function callerOf({ userId }: Definition, user: unknown): Caller {
  if (!user && user !== 0) throw new Refusal(401, "Log in first");
  // Strings have a method `sub`.
  const { id, sub } = Object(typeof user === "object" ? user : null);
  const own: unknown = userId ? userId(user) : id ?? sub ?? user;
  if (
    own === undefined || own === null || typeof own === "function" ||
    own instanceof Promise
  ) {
    throw new TypeError(
      "Cannot identify a user: pass userId(), and return a string from it",
    );
  }
  return { user, id: typeof own === "object" ? JSON.stringify(own) : `${own}` };
}

/** @throws {Refusal} Unless the rule exists and returns true. `what` ends the sentence "You may not". */
export async function demand(
  what: string,
  rule: Rule | undefined,
  ...args: unknown[]
): Promise<void> {
  if (await rule?.(...args) === true) return;
  throw new Refusal(403, `You may not ${what}`);
}

/** Returns 22 characters that stand for some data, and differ from user to user. */
export function digestOf({ id }: Caller, ...data: readonly unknown[]): string {
  return hash("sha256", JSON.stringify([id, data]), "base64url").slice(0, 22);
}

/** Returns the refusal of a user who must wait for some ms. */
export function rateLimited(wait: number): Refusal {
  const seconds = `${Math.max(1, Math.ceil(wait / 1_000))}`;
  const message = `Too many requests: retry in ${seconds} s`;
  return new Refusal(429, message, undefined, { "retry-after": seconds });
}

/** Counts the requests and the watches of each user on this server. */
export class Quotas {
  /** Number of watches of all users. */
  watches = 0;
  readonly #limits: Definition["limits"];
  readonly #requests = new Map<string, number>();
  readonly #watches = new Map<string, number>();
  #windowEnd = 0;

  constructor(limits: Definition["limits"]) {
    this.#limits = limits;
  }

  /** @throws {Refusal} If the user has made too many requests. */
  takeRequest({ id }: Caller): void {
    const now = performance.now();
    if (now >= this.#windowEnd || this.#requests.size >= MAX_USERS) {
      this.#requests.clear();
      this.#windowEnd = now + WINDOW;
    }
    const count = this.#requests.get(id) ?? 0;
    if (count >= this.#limits.requests) {
      throw rateLimited(this.#windowEnd - now);
    }
    this.#requests.set(id, count + 1);
  }

  /** @throws {Refusal} If the user, or the server, has too many watches. */
  takeWatch({ id }: Caller): void {
    const { watches, watchesPerUser } = this.#limits;
    const count = this.#watches.get(id) ?? 0;
    if (count >= watchesPerUser) {
      const message = `A user can have ${watchesPerUser} watches: end some`;
      throw new Refusal(429, message, "too_many_watches");
    }
    if (this.watches >= watches) {
      const message = "This server has too many watches: retry";
      throw new Refusal(503, message, "too_many_watches");
    }
    this.#watches.set(id, count + 1);
    this.watches++;
  }

  releaseWatch({ id }: Caller): void {
    const count = this.#watches.get(id) ?? 0;
    if (count > 1) this.#watches.set(id, count - 1);
    else this.#watches.delete(id);
    this.watches--;
  }
}
