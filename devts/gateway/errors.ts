/** Refusals, and what clients learn of other errors. */
import { brand, propertiesOf } from "@devts/node/internal";

/** The codes of refusals that have no more precise one. */
const CODES: Readonly<Record<number, string>> = {
  400: "invalid",
  401: "unauthorized",
  403: "forbidden",
  404: "not_found",
  405: "method_not_allowed",
  413: "too_large",
  415: "unsupported_media_type",
  429: "rate_limited",
  503: "unavailable",
};
/** Maximum number of errors that are reported in a second. */
const MAX_REPORTS = 10;

/**
 * Refuses a request with a status and a message that the client may see. Throw it in a function of the
 * gateway, or in a method of an object.
 *
 * @example
 * ```ts ignore
 * import { GatewayError } from "@devts/devts/gateway";
 *
 * class Room extends DefinedObject {
 *   enter(): void {
 *     if (this.store.get("isClosed")) throw new GatewayError(409, "The room is closed");
 *   }
 * }
 * const rooms = define.objects("rooms", Room);
 * ```
 */
export class GatewayError extends Error {
  static {
    brand(this, "GatewayError");
  }

  /** The HTTP status. It has this name because an error of an object keeps its `code` between nodes. */
  readonly code: number;

  /** Creates the error for a status from 400 to 599. */
  constructor(status: number, message: string) {
    super(message);
    this.name = "GatewayError";
    this.code = status;
  }
}

/** An error as a client gets it. */
export interface Problem {
  readonly status: number;
  readonly code: string;
  readonly message: string;
}

/** A refusal by the gateway itself. */
export class Refusal extends Error implements Problem {
  constructor(
    readonly status: number,
    message: string,
    readonly code: string = CODES[status] ?? "refused",
    readonly headers: Readonly<Record<string, string>> = {},
  ) {
    super(message);
  }
}

/** A mistake in how the application uses the gateway. Its message has no data, so clients may see it, too. */
export class SetupError extends TypeError {}

/** Turns errors into problems. Counts all, and reports those whose cause clients do not see. */
export class Problems {
  readonly counts: Record<string, number> = {};
  readonly #onError: (error: unknown) => void;
  #second = 0;
  #reports = 0;

  constructor(onError: (error: unknown) => void = print) {
    this.#onError = onError;
  }

  of(error: unknown): Problem {
    const refusal = refusalOf(error);
    if (!refusal) {
      this.report(error instanceof BusyError ? error.cause : error);
    }
    const { status, code, message } = refusal ?? failureOf(error);
    this.counts[code] = (this.counts[code] ?? 0) + 1;
    return { status, code, message };
  }

  /** Passes an error to `onError`, unless too many came in this second. */
  report(error: unknown): void {
    const second = Math.floor(performance.now() / 1_000);
    if (second !== this.#second) this.#reports = 0;
    this.#second = second;
    if (++this.#reports > MAX_REPORTS) return;
    Promise.resolve(error).then(this.#onError).catch(print);
  }
}

function print(error: unknown): void {
  // deno-lint-ignore no-console -- the default of onError
  console.error("A request to the gateway failed:", error);
}

function refusalOf(error: unknown): Problem | null {
  if (error instanceof Refusal) return error;
  const { name, code, message } = propertiesOf(error);
  const isPublic = name === "GatewayError" && typeof code === "number" &&
    Number.isInteger(code) &&
    code >= 400 && code <= 599;
  return isPublic ? new Refusal(code, String(message)) : null;
}

/** Marks a failure of the gateway's own call after which a retry is safe, and can succeed. */
export class BusyError extends Error {
  constructor(cause: unknown) {
    super(String(propertiesOf(cause).message), { cause });
  }
}

/**
 * Goes by names, as bundlers may load several copies of a class. What the method of an object has thrown arrives
 * as a plain `Error` with its name and fields. It is the stored result of the call, so a retry would not help.
 */
function failureOf(error: unknown): Problem {
  const { name, constructor } = propertiesOf(error);
  const { reason } = propertiesOf(constructor === Error ? null : error);
  if (error instanceof SetupError) {
    return { status: 500, code: "internal", message: error.message };
  }
  if (name === "TimeoutError" && reason === "timeout") {
    const message =
      "There was no answer in time, and the request may still take effect: retry with the same Idempotency-Key";
    return { status: 504, code: "timeout", message };
  }
  if (name === "InterruptedError") {
    const message =
      "A server failed after a part of the call took effect: check the state before you call again";
    return { status: 500, code: "interrupted", message };
  }
  // A deploy may bring a missing method while the client retries.
  const isBusy = error instanceof BusyError ||
    name === "ObjectError" &&
      (reason === "full" || reason === "closed" || reason === "method") ||
    name === "ClosedError" && constructor !== Error;
  if (isBusy) {
    const message =
      "The service is busy or restarting: retry with the same Idempotency-Key";
    return { status: 503, code: "unavailable", message };
  }
  const message = "The request failed: the server's log has the cause";
  return { status: 500, code: "internal", message };
}
