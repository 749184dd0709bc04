/** Errors of a node, and functions that find out what an error means. */
import { brand } from "./common/brand.ts";
import { isProgram, placeOf, shortenCauses } from "./common/call_sites.ts";
import { propertiesOf } from "./common/properties.ts";
import type { DeliveryOutcome, ThrownError } from "./types.ts";

export type { DeliveryFailure, ThrownError } from "./types.ts";

/** Reason why a request failed. */
export type RequestFailure =
  /** The node did not handle the request: it has no handler for it, or it is leaving. */
  | "unhandled"
  /** The handler threw or rejected. The message repeats the one of its error. */
  | "handler"
  /** The data or the reply does not fit the contract. The message says why. */
  | "invalid"
  /** One of the two nodes is a guest without the right to this request. No handler has run. */
  | "forbidden"
  /** No reply arrived within the time limit. */
  | "timeout"
  /** The route to the node was lost. The request may have been handled. */
  | "lost"
  /** This node was closed. */
  | "closed"
  /** Too many requests wait for a reply, in all or for that node. */
  | "limit";

/** Thrown if a request gets no reply. */
export class RequestError extends Error implements ThrownError {
  static {
    brand(this, "RequestError");
  }

  /** Reason for the failure. */
  readonly reason: RequestFailure;
  declare readonly errorName?: string;
  declare readonly code?: string | number;

  /**
   * Creates the error. `message` names the event and the node. If a handler threw, the
   * options contain the name and the code of its error.
   */
  constructor(
    reason: RequestFailure,
    message: string,
    options: ErrorOptions & ThrownError = {},
  ) {
    super(message, options);
    this.name = "RequestError";
    this.reason = reason;
    const { errorName, code } = options;
    if (errorName !== undefined) this.errorName = errorName;
    if (code !== undefined) this.code = code;
  }
}

/** A request that this node has no right to send, as a guest. Applications see a {@linkcode RequestError}. */
export class SenderForbiddenError extends RequestError {
  constructor(message: string) {
    super("forbidden", message);
  }
}

/** Thrown if too few recipients have acknowledged a delivery. */
export class DeliveryError extends Error {
  static {
    brand(this, "DeliveryError");
  }

  /** Recipients that have acknowledged the event, and those that have not, with the reasons. */
  readonly outcome: DeliveryOutcome;

  /** Creates the error. `message` names the event. */
  constructor(message: string, outcome: DeliveryOutcome) {
    super(message);
    this.name = "DeliveryError";
    this.outcome = outcome;
  }
}

/** Thrown if an event is not sent because it does not fit the contract of the other node. */
export class ContractError extends Error {
  static {
    brand(this, "ContractError");
  }

  /** Creates the error. `message` names the event, the node and the reason. */
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "ContractError";
  }
}

/** Reason why a stream failed. */
export type StreamFailure =
  /** The node does not handle streams with that name. */
  | "unhandled"
  /** One of the two nodes has too many streams. */
  | "limit"
  /** One of the two ends aborted the stream. The message repeats the reason. */
  | "aborted"
  /** A part of the stream was lost on a relay. */
  | "lost"
  /** The node left, the route to it was lost, or it has restarted and lost the stream. */
  | "gone"
  /** The node did not answer in time. */
  | "timeout"
  /** This end, this node or the other node was closed. */
  | "closed"
  /** The other end violated the protocol. */
  | "violation"
  /** The program sent more without waiting than this node can queue. */
  | "overflow";

/** Thrown if a stream was not opened, or failed. Both ends get it. */
export class StreamError extends Error {
  static {
    brand(this, "StreamError");
  }

  /** Reason for the failure. */
  readonly reason: StreamFailure;

  /** Creates the error. `message` names the stream and the node. */
  constructor(reason: StreamFailure, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "StreamError";
    this.reason = reason;
  }
}

/**
 * Thrown if this node cannot join: no entry node accepted it, and one refused it
 * permanently.
 */
export class JoinError extends Error {
  static {
    brand(this, "JoinError");
  }

  /** Creates the error. `message` names the address and the reason. */
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "JoinError";
  }
}

/** Thrown by calls of a node that is closed or closing. */
export class ClosedError extends Error {
  static {
    brand(this, "ClosedError");
  }

  /** Creates the error. `message` names the call. */
  constructor(message: string) {
    super(message);
    this.name = "ClosedError";
  }
}

/** Thrown by {@linkcode Node.ready} if its conditions are not met in time. */
export class ReadyError extends Error {
  static {
    brand(this, "ReadyError");
  }

  /** Creates the error. `message` lists the conditions that are not met. */
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "ReadyError";
  }
}

/**
 * Thrown if data is longer than the server of the router accepts. The limit may change with
 * each connection, so calls reject with this error instead of throwing it.
 */
export class ServerLimitError extends RangeError {}

/** Returns the message of an error, with those of its causes unless it repeats them. */
export function reasonOf(error: unknown, causes = 4): string {
  try {
    if (!(error instanceof Error)) {
      // Clients of HTTP APIs reject with plain objects.
      const { message } = propertiesOf(error);
      return typeof message === "string" && message ? message : String(error);
    }
    const message = String(error.message || error.name);
    if (causes === 0 || !(error.cause instanceof Error)) return message;
    const cause = reasonOf(error.cause, causes - 1);
    return message.includes(cause) ? message : `${message}: ${cause}`;
  } catch {
    return "something was thrown that cannot be shown";
  }
}

/** The functions that call handlers and callbacks: stacks of their errors end there. */
const HANDLER_CALL = /\bcall(?:Handler|Back)\b/;

/** Calls a handler of the application. {@linkcode describeThrown} shows the stacks of its errors up to here. */
export function callHandler<A extends readonly unknown[]>(
  handler: (...args: A) => unknown,
  ...args: A
): unknown {
  return handler(...args);
}

/**
 * Returns the class and the message of what a handler threw, and the lines of the program in its stack,
 * up to the handler. A function with the name `callHandler` or `callBack` has called the handler.
 */
export function describeThrown(error: unknown): string {
  const reason = reasonOf(error);
  try {
    if (!(error instanceof Error)) return reason;
    // A subclass inherits the name of a built-in class, unless it sets its own.
    const isInherited = !Object.hasOwn(error, "name") &&
      error.name in globalThis;
    const name = isInherited && error.constructor.name || error.name;
    // Without a message, the reason begins with the inherited name.
    const text = error.message ? reason : reason.replace(error.name, name);
    const isPlain = name === "Error" || text.startsWith(name);
    const lines = (error.stack ?? "").split("\n")
      .filter((line) => /^\s+at |^[^\s(]*@/.test(line));
    const end = lines.findIndex((line) => HANDLER_CALL.test(line));
    const until = end < 0 ? lines : lines.slice(0, end);
    const own = until.filter((line) => {
      const place = placeOf(line);
      return place === null || isProgram(place);
    });
    const shown = own.length > 0 ? own : until;
    return [isPlain ? text : `${name}: ${text}`, ...shown].join("\n");
  } catch {
    return reason;
  }
}

/** The error of a codec about data that is, as a whole, no plain object. */
const UNSENDABLE =
  /^Cannot encode value at \$: (?:an instance of (\w+)|(a \w+)) is not (?:plain )?data/;

/**
 * Returns why the result of a handler or a method was not sent, and what to return instead.
 *
 * @param who The handler or the method.
 * @param error The error about the result.
 */
export function whyNotReturned(
  who: string,
  value: unknown,
  error: unknown,
): string {
  const reason = reasonOf(error).replace(/(; |or )send /, "$1return ");
  const [all, name, type] = UNSENDABLE.exec(reason) ?? [];
  if (all === undefined) {
    return reason.replace(/^Cannot encode /, `${who} returned no plain data: `);
  }
  const what = type ?? `${/^[AEIO]/.test(name ?? "") ? "an" : "a"} ${name}`;
  const isError = value instanceof Error;
  const advice = isError ? "; throw it" : reason.slice(all.length);
  return `${who} returned ${what}${advice}`;
}

/** Returns true if the cause of an error is a message above the size limit. */
export function isTooLong(error: unknown): boolean {
  return hasCause(error, (cause) => cause instanceof RangeError);
}

/** Returns true if the cause of an error is malformed data. */
export function isMalformed(error: unknown): boolean {
  return isTlsMismatch(error) ||
    hasCause(error, ({ name }) => name === "InvalidData");
}

/** Returns true if the other end spoke TLS and this node did not. */
export function isTlsMismatch(error: unknown): boolean {
  return hasCause(error, ({ name }) => name === "EncryptedError");
}

/** Returns true if the other node could not prove who it is. */
export function isUnproven(error: unknown): boolean {
  return hasCause(error, ({ name }) => name === "AuthenticationError");
}

/** Returns true if the other end did not finish its TLS handshake in time. */
export function isLate(error: unknown): boolean {
  return hasCause(error, ({ name }) => name === "LateError");
}

/** Returns true if the operating system got no answer from the other end in time. */
export function isTimeout(error: unknown): boolean {
  return hasCause(
    error,
    (cause) =>
      cause.name === "TimedOut" ||
      ("code" in cause && cause.code === "ETIMEDOUT"), // in Node.js
  );
}

/** Returns true if the machine at the other end has answered that nobody listens there. */
export function isRefused(error: unknown): boolean {
  return hasCause(
    error,
    (cause) =>
      cause.name === "ConnectionRefused" ||
      ("code" in cause && cause.code === "ECONNREFUSED"), // in Node.js
  );
}

/** Returns true if the program lacks a permission of Deno. */
export function isForbidden(error: unknown): boolean {
  return hasCause(error, ({ name }) => name === "NotCapable");
}

/** Returns true if a link was closed because the peer violated the protocol. */
export function isViolation(error: unknown): boolean {
  return error instanceof SyntaxError ||
    (error instanceof Error && error.name === "ProtocolError");
}

function hasCause(error: unknown, is: (cause: Error) => boolean): boolean {
  for (let depth = 0; error instanceof Error && depth < 8; depth++) {
    if (is(error)) return true;
    error = error.cause;
  }
  return false;
}

/** Returns an error whose stack begins where the program has called a method of a node. */
export function atCall(
  error: unknown,
  method: (...args: never[]) => unknown,
): unknown {
  if (!(error instanceof Error)) return error;
  try {
    Error.captureStackTrace?.(error, method);
    shortenCauses(error);
  } catch {
    // The program has frozen it.
  }
  return error;
}
