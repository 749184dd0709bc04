/** Decides whose requests the gateway answers: origins, users and their limits. */
import { hash } from "node:crypto";
import type { Definition, Rule } from "./definition.ts";
import { Refusal } from "./errors.ts";
import type { Incoming } from "./http.ts";

/** Time for which the requests of a user are counted, in ms. */
const WINDOW = 10_000;
/** Maximum number of users that are counted in a window. With more, the next one starts early. */
const MAX_USERS = 100_000;
/** Maximum number of keys of a topic's reader. The gateway indexes each. */
const MAX_KEYS = 1_000;

/** The sender of a request. */
export interface Caller {
  readonly user: unknown;
  readonly id: string;
}

/** Returns the origin of a request if it is listed. Pages of that origin may read the answer. */
export function listedOrigin(
  incoming: Incoming,
  origins: ReadonlySet<string>,
): string | null {
  const origin = incoming.header("origin");
  return origin !== null && origins.has(origin) ? origin : null;
}

/** Refuses a page on plain HTTP that has another origin, or is behind a proxy that replaces `Host`. */
export class UnprovenOrigin extends Refusal {
  constructor({ origin }: URL) {
    super(
      403,
      `Cannot serve a page of ${origin}: the request has another Host. If a proxy replaces that header, pass it on (nginx: \`proxy_set_header Host $http_host;\`). Or, if the page is yours, add \`origins: ["${origin}"]\` to the gateway`,
      "origin",
    );
  }
}

/**
 * Trusts only headers that a page cannot set. Where a proxy or a middleware allows CORS, it can set all others,
 * including `X-Forwarded-Host`.
 *
 * @throws {Refusal} Unless a request is from a page of the gateway's own origin, or from no browser.
 */
export function demandOwnOrigin(incoming: Incoming): void {
  // Unlike Host, this header passes proxies unchanged. Browsers send it over HTTPS and to localhost.
  const site = incoming.header("sec-fetch-site");
  if (site === "same-origin" || site === "none") return;
  if (site === null) {
    const origin = incoming.header("origin");
    if (origin === null) return;
    const page = URL.parse(origin);
    if (page?.host === incoming.header("host")) return;
    if (page?.protocol.startsWith("http")) throw new UnprovenOrigin(page);
  }
  throw new Refusal(
    403,
    "Pages of this origin may not use the gateway: list it in `origins`",
    "origin",
  );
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

/**
 * Returns the keys whose messages a user may see in a topic, or `null` without such a rule.
 *
 * @throws {TypeError} If the rule returns anything else: the characters of a string would be the keys of others.
 */
export async function readableKeys(
  topic: string,
  rule: Rule | undefined,
  { user }: Caller,
): Promise<ReadonlySet<string> | null> {
  if (!rule) return null;
  const keys = await rule(user);
  if (
    Array.isArray(keys) && keys.length <= MAX_KEYS &&
    keys.every((key) => typeof key === "string")
  ) return new Set(keys);
  throw new TypeError(
    `Cannot read the topic "${topic}": its readKeys must return an array of up to ${MAX_KEYS} strings, such as [String(user.id)]. For more keys, use read`,
  );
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
  /** Requests for watches are counted apart: their renewals must not use up a user's calls. */
  readonly #renewals = new Map<string, number>();
  readonly #maxRenewals: number;
  readonly #watches = new Map<string, number>();
  #windowEnd = 0;

  constructor({ limits, lease }: Definition) {
    this.#limits = limits;
    this.#maxRenewals = limits.requests +
      limits.watchesPerUser * Math.ceil(WINDOW / lease);
  }

  /** @throws {Refusal} If the user has made too many requests. */
  takeRequest({ id }: Caller, isWatch: boolean): void {
    const now = performance.now();
    const counts = isWatch ? this.#renewals : this.#requests;
    if (now >= this.#windowEnd || counts.size >= MAX_USERS) {
      this.#requests.clear();
      this.#renewals.clear();
      this.#windowEnd = now + WINDOW;
    }
    const count = counts.get(id) ?? 0;
    if (count >= (isWatch ? this.#maxRenewals : this.#limits.requests)) {
      throw rateLimited(this.#windowEnd - now);
    }
    counts.set(id, count + 1);
  }

  /** Returns the number of watches that a user can still have. */
  watchesLeft({ id }: Caller): number {
    return this.#limits.watchesPerUser - (this.#watches.get(id) ?? 0);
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
