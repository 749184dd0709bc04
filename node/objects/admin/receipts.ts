/** The messages with which a backup or a restore counts the receipts of `once`. */
import {
  type Guard,
  isString,
  orNull,
  shape,
  tupleOf,
} from "../../common/shapes.ts";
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
export const isReceiptsRequest: Guard<ReceiptsRequest> = shape<ReceiptsRequest>(
  {
    feature: isString,
    number: Number.isInteger,
    after: orNull(isString),
  },
);

/** Returns true for a well-formed tally. */
export const isTally: Guard<ReceiptTally> = tupleOf(
  Number.isSafeInteger,
  Number.isSafeInteger,
);

/** Returns true for a well-formed reply. */
export const isReceiptPage: Guard<ReceiptPage> = shape<ReceiptPage>({
  kept: isTally,
  swept: isTally,
  after: orNull(isString),
});
