/** Checks the codec of a node for the parts that store and send bytes. */
import type { Scope } from "@devts/node";
import { carriesBytes } from "@devts/node/internal";

/**
 * Checks that the codec of a node carries bytes. `what` names the part for the error.
 *
 * @throws {TypeError} If it does not.
 */
export function requireBytes({ codec, name }: Scope, what: string): void {
  if (carriesBytes(codec)) return;
  throw new TypeError(
    `Cannot use ${what} as "${name}": it sends bytes, which the codec "${codec.name}" does not carry; leave out the option \`codec\` of createNode on all nodes`,
  );
}
