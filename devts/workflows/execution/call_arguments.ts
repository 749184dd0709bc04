/**
 * Copies the arguments of `step.call` at the call. Its child starts after the turn, or much later if there is no room,
 * and the function may have changed them by then.
 */
import type { Payloads } from "../../work/attempts/payloads.ts";
import type { ChildCall } from "./calls.ts";

/** An argument as bytes. */
class Encoded {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/** Returns the arguments of a call, as they were when the function made it. */
export function argumentsOf(
  payloads: Payloads,
  { request }: ChildCall,
): unknown[] {
  return request.args.map((one) =>
    one instanceof Encoded ? payloads.decode(one.bytes) : one
  );
}

/** The copies for the open calls of one execution. They have a limit, as thousands of calls may share one large value. */
export class ArgumentCopies {
  readonly #payloads: Payloads;
  /** The room for further copies, in bytes. */
  #room: number;

  constructor(payloads: Payloads, maxBytes: number) {
    this.#payloads = payloads;
    this.#room = maxBytes;
  }

  /** Replaces the arguments of a call with copies. Returns false if there is no room, so that it keeps the originals. */
  add({ request: { to, args } }: ChildCall): boolean {
    if (this.#room <= 0) return false;
    for (const [at, value] of args.entries()) {
      if (typeof value !== "object" || value === null) continue;
      const isOptions = to.hasOptions && at === 1;
      args[at] = isOptions ? shallowCopy(value) : this.#encode(value);
    }
    return true;
  }

  /** Frees the copies of a call that has ended. */
  delete({ request: { args } }: ChildCall): void {
    for (const one of args.splice(0)) {
      if (one instanceof Encoded) this.#room += one.bytes.length;
    }
  }

  #encode(value: object): object {
    try {
      const bytes = this.#payloads.encode(value, "", Infinity);
      this.#room -= bytes.length;
      return new Encoded(bytes);
    } catch {
      // The start of the child fails the step, and says why.
      return value;
    }
  }
}

/** Copies a plain object. Anything else stays, so that the check of options can refuse it. */
function shallowCopy(options: object): object {
  const isPlain = Reflect.getPrototypeOf(options) === Object.prototype;
  return isPlain ? { ...options } : options;
}
