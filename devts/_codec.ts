/** Checks the codec of a node for the parts that store and send bytes. */
import type { Scope } from "@devts/node";

/**
 * Checks that the codec of a node carries bytes. `what` names the part for the error.
 *
 * @throws {TypeError} If it does not.
 */
export function requireBytes({ codec, name }: Scope, what: string): void {
  try {
    const bytes = codec.decode(codec.encode(new Uint8Array(1)));
    if (bytes instanceof Uint8Array) return;
  } catch {
    // A codec throws for bytes, or returns something else.
  }
  throw new TypeError(
    `Cannot use ${what} as "${name}": it sends bytes, which the codec "${codec.name}" does not carry; leave out the option \`codec\` of createNode on all nodes`,
  );
}
