/**
 * The codec of all systems that send bytes: MessagePack by msgpackr, the
 * format of this project.
 *
 * @module
 */

// @ts-ignore -- installed when it is first needed
import { Packr } from "msgpackr/pack";
import type { Item } from "../../events/payload.ts";
import type { Subscriber } from "./role.ts";

const packr = new Packr({ useRecords: false });

/** Encodes an object. The returned bytes are not reused. */
export function encode(item: Item): Uint8Array {
  return packr.pack(item);
}

/** Passes a received message to the subscriber. */
export function take(
  subscriber: Subscriber,
  kind: string,
  bytes: Uint8Array,
): void {
  if (kind === "object128") subscriber.addItem(packr.unpack(bytes));
  else subscriber.addBytes(bytes);
}
