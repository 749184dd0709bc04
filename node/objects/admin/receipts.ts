/** The messages with which a backup or a restore counts the receipts of `once`. */
import { propertiesOf } from "../../common/properties.ts";
import type { ReceiptPage, ReceiptTally } from "../../database/effects.ts";

/** The reply for a feature that cannot have receipts. */
export const NO_RECEIPTS: ReceiptPage = {
  kept: [0, 0],
  swept: [0, 0],
  after: null,
};

/** Names a feature, and has the arguments of `EffectStore.count`. */
export interface ReceiptsRequest {
  readonly feature: string;
  readonly number: number;
  readonly after: string | null;
}

/** Returns true for a well-formed request. */
export function isReceiptsRequest(value: unknown): value is ReceiptsRequest {
  const { feature, number, after } = propertiesOf(value);
  return typeof feature === "string" && Number.isInteger(number) &&
    (after === null || typeof after === "string");
}

/** Returns true for a well-formed reply. */
export function isReceiptPage(value: unknown): value is ReceiptPage {
  const { kept, swept, after } = propertiesOf(value);
  return isTally(kept) && isTally(swept) &&
    (after === null || typeof after === "string");
}

/** Returns true for a well-formed tally. */
export function isTally(value: unknown): value is ReceiptTally {
  return Array.isArray(value) && value.length === 2 &&
    value.every(Number.isSafeInteger);
}
