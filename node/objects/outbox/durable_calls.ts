/** Calls of methods that travel through an outbox. Each runs as a transaction, and commits with its receipt. */
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { hasBrand } from "../../common/brand.ts";
import { isThenable } from "../../common/callbacks.ts";
import { describeThrown, reasonOf } from "../../errors.ts";
import { Packer, unpack, type Wire } from "../../wire/carried_bytes.ts";
import { decodeExact, encodeExact } from "../../wire/exact_data.ts";
import { explainFrozen, type KeyStore } from "../owner/key_store.ts";
import { errorOf } from "../owner/method_errors.ts";
import type { Item } from "./addresses.ts";

/**
 * The methods that devts adds to every class. The first takes a delivery of calls, and the second waits until the outbox
 * has delivered its items. An owner of 0.5.0 lacks them, so their calls wait.
 */
export const DELIVER = "durable calls";
export const DELIVERED = "delivered items";

/** Room in a message for all that surrounds the arguments of a durable call, in bytes. */
const ROOM = 24_576;
/** Maximum length of an error that a source shows, in characters. */
const MAX_WHY = 1_000;

const packers = new WeakMap<object, Packer>();

/** An item for the key of an object. */
export interface DurableCall {
  readonly method: string;
  readonly args: Wire;
  /** Trace context of its caller. */
  readonly trace?: string | undefined;
}

/** The parts of a scope that encode calls. */
export type CallScope = Pick<Scope, "codec" | "logger" | "maxMessage">;

/**
 * Returns the item for a call. `what` starts the message of an error.
 *
 * @throws {TypeError | RangeError} If the arguments are no data, or too long.
 */
export function callItem(
  scope: CallScope,
  what: string,
  address: string,
  method: string,
  args: readonly unknown[],
): Item {
  const bytes = encodeExact(scope.codec, args, scope.logger);
  const packer = packers.get(scope) ?? new Packer(scope.codec);
  packers.set(scope, packer);
  // The arguments are packed once for the item, and once more for its delivery.
  const room = packer.capacityOf(packer.capacityOf(scope.maxMessage));
  const max = Math.max(room - ROOM, room >> 2);
  if (bytes.length > max) {
    throw new RangeError(
      `${what}the arguments take ${bytes.length} bytes, and the limit is ${max}; pass less, or raise limits.maxMessage of all nodes`,
    );
  }
  const trace = internalsOf(scope).node.tracer?.inject();
  const call: DurableCall = {
    method,
    args: packer.pack(bytes),
    ...trace && { trace },
  };
  return [address, call];
}

/** Returns true if a method is declared `async`. */
export function isAsync(method: unknown): boolean {
  return typeof method === "function" &&
    method.constructor.name === "AsyncFunction";
}

/** Says why a durable call cannot run an `async` method. */
export function whyNotAsync(method: string, title: string): string {
  return `${method}() of ${title} is async, so a crash could stop it halfway; call a method without await, and let that publish further work`;
}

/** The object that a durable call runs on. */
export interface Callee {
  readonly title: string;
  readonly store: KeyStore;
  /** Creates the object, and returns a method that others may call. */
  methodOf(name: string): unknown;
  /** Calls that method. */
  apply(method: unknown, args: readonly unknown[]): unknown;
}

/** What durable calls need from the node of their object. */
export interface CalleeContext {
  readonly scope: object;
  readonly codec: Scope["codec"];
  readonly Class: { readonly name: string };
  warn(message: string): void;
  /** Counts and logs that an item will never arrive. */
  dropped(message: string): void;
  /** Logs the error of a method. */
  failed(method: string, error: unknown): void;
}

/** Runs a call. Returns `null` if it is over, and otherwise why its source must send it again. */
export function runCall(
  callee: Callee,
  context: CalleeContext,
  { method: name, args, trace }: DurableCall,
): string | null {
  const { codec, Class, scope, warn } = context;
  const title = `${name}() of ${callee.title}`;
  const method = callee.methodOf(name);
  if (!method) {
    return `${callee.title} has no method ${name}() on its server; deploy it there`;
  }
  if (isAsync(method)) return whyNotAsync(name, callee.title);
  const run = (): void => {
    const list = decodeExact(codec, unpack(args));
    const value = callee.apply(method, Array.isArray(list) ? list : []);
    // To undo and retry it would repeat what follows its promise.
    if (!isThenable(value)) return;
    warn(
      `${title} has returned a promise to a durable call. Only its changes until then are sure to commit; do the rest with this.publish()`,
    );
    if (value instanceof Promise) {
      value.catch((error) => context.failed(title, error));
    }
  };
  const { tracer } = internalsOf(scope).node;
  try {
    callee.store.undo.transaction(() =>
      tracer && trace
        ? tracer.resume(trace, `${Class.name}.${name}`, run)
        : run()
    );
    return null;
  } catch (thrown) {
    explainFrozen(thrown);
    const error = errorOf(thrown, name);
    if (!(error instanceof Error && hasBrand(error, "PermanentError"))) {
      context.failed(title, error);
      return `${title} threw: ${reasonOf(error)}`.slice(0, MAX_WHY)
        .toWellFormed();
    }
    context.dropped(
      `a durable call of ${title} is dropped: ${describeThrown(error)}`,
    );
    return null;
  }
}
