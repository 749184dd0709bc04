/** The errors that handlers throw to control their retries. */
import type { Duration, Instant } from "@devts/node";
import { brand, delayOf, quoted } from "@devts/node/internal";
import { MAX_DELAY } from "./checks.ts";

/**
 * Fails a job, a message or a step without further attempts when its handler throws it, as for an address that does not exist.
 *
 * @example
 * ```ts ignore
 * import { PermanentError } from "@devts/devts/define";
 * const mails = define.jobs("mails", (to: string) => {
 *   if (!to.includes("@")) throw new PermanentError("bad address");
 * });
 * const id = await app.mails.add("ada");
 * await app.mails.result(id).catch(({ cause }) => console.log(cause.message)); // prints bad address
 * ```
 */
export class PermanentError extends Error {
  static {
    brand(this, "PermanentError");
  }

  /** Creates the error. */
  constructor(message?: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "PermanentError";
  }
}

/**
 * Postpones a job, a message or a step when its handler throws it, as after HTTP 429. The attempt does not count.
 *
 * @example
 * ```ts ignore
 * import { RetryLater } from "@devts/devts/define";
 * const hooks = define.jobs("hooks", async (url: string) => {
 *   const { status } = await fetch(url, { method: "POST" });
 *   if (status === 429) throw new RetryLater(60_000);
 * });
 * ```
 */
export class RetryLater extends Error {
  static {
    brand(this, "RetryLater");
  }

  /** Time until the next attempt, in ms. */
  readonly delay: number;

  /**
   * Creates the error for a delay, or for a point in time. A time in the past means at once.
   *
   * @throws {RangeError} If it is neither, or more than 100 years ahead.
   */
  constructor(delay: Duration | Instant, options?: ErrorOptions) {
    const ms = delayOf(delay, Date.now());
    if (typeof ms !== "number" || !(ms <= MAX_DELAY)) {
      throw new RangeError(
        `Cannot retry later: pass a number of ms or a Date, up to 100 years ahead, not ${
          quoted(delay)
        }`,
      );
    }
    super(`the handler asked for a retry in ${Math.max(0, ms)} ms`, options);
    this.name = "RetryLater";
    this.delay = Math.max(0, ms);
  }
}

/** The rejection of a `once` whose handler must run again. It ends the attempt, even if the handler catches it. */
export class RepeatHandler extends RetryLater {
  constructor() {
    super(0);
    this.message =
      "once() was rolled back, as after a deadlock or a serialization failure, so its handler runs again";
  }
}

/** Returns the error of an attempt whose data the schema refuses. It has no stack, which would only show devts. */
export function refusalOf(message: string): PermanentError {
  const error = new PermanentError(message);
  error.stack = String(error);
  return error;
}

/** Thrown if the schema of a queue refuses some data. Applications see a `TypeError`. */
export class InvalidData extends TypeError {}
