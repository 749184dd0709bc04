/** Lets the owner delete a large run whose retention is over without reading its history. */
import { propertiesOf } from "@devts/node/internal";
import type { Expiry } from "@devts/node/objects/internal";
import { HANDLED, HEAD, LANES, VERSION } from "../rows.ts";
import type { StartRows } from "./context.ts";

export function expiryOf(
  starts: StartRows | null,
  signal: AbortSignal,
): Expiry {
  return {
    lanes: [LANES.done, LANES.cancelled, LANES.failed, LANES[HANDLED]],
    row: HEAD,
    async prepare(head) {
      const { version, ended, outbox, askAt, hasFailedChild, mayLeaveOrphans } =
        propertiesOf(head);
      // It has children to cancel or to notify.
      if (askAt !== undefined || hasFailedChild || mayLeaveOrphans) {
        return false;
      }
      if (version !== VERSION || ended === undefined) return false;
      if (typeof outbox !== "number" || !starts) return true;
      // A run is never deleted before its row of the outbox. If that fails, its own alarm reports why.
      return await starts.delete(outbox, signal).then(() => true, () => false);
    },
  };
}
