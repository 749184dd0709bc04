/** The calls that the `read` of a handler makes. Their owner refuses each change. */
import { warnOnce } from "../../common/warnings.ts";
import type { Logger } from "../../types.ts";

/** The options of `get` for a handle whose calls are reads. Only this very object has that meaning. */
export const READ_ONLY: object = Object.freeze({});

/** Warns that an owner runs reads as plain calls. Delete in 0.8.0. */
export function warnOfUncheckedRead(
  scope: { readonly logger: Logger },
  title: string,
  node: string,
): void {
  warnOnce(
    scope,
    `unchecked read ${node}`,
    `read() of ${title} is a plain call on node "${node}", which runs devts 0.6.0 and cannot refuse a change; upgrade that server`,
  );
}
