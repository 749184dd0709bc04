/** Warns before the grant of this node ends: other nodes then close its links, and refuse it. */
import type { Clock } from "@devts/routing";
import type { Validity } from "./security.ts";

const MINUTE = 60_000;
const DAY = 86_400_000;
/** Part of the validity that is left when the warnings begin. */
const LAST_PART = 1 / 3;
/** Maximum time between the first warning and the end of the grant, in ms. */
const MAX_LEFT = 30 * DAY;
/** Part of the validity between two checks, so that some are in its last part. */
const CHECK_PART = 1 / 10;

/** Options of {@linkcode OwnGrant}. */
export interface OwnGrantOptions {
  /** Validity of the grant; `undefined` if the node has none. */
  readonly validity: Validity | undefined;
  readonly clock: Clock;
  readonly wallClock: () => number;
  warn(line: string): void;
}

/** The grant of this node. */
export class OwnGrant {
  readonly #options: OwnGrantOptions;
  #cancel: (() => void) | undefined;

  constructor(options: OwnGrantOptions) {
    this.#options = options;
  }

  /** Warns now, and then at least daily, while the grant has ended or will end soon. */
  watch(): void {
    const { validity, clock, wallClock, warn } = this.#options;
    if (validity === undefined || this.#cancel !== undefined) return;
    const { from, until } = validity;
    const span = until - from;
    const interval = Math.min(DAY, Math.max(MINUTE, span * CHECK_PART));
    const check = (): void => {
      this.#cancel = clock.after(interval, check);
      const left = until - wallClock();
      if (left > Math.min(span * LAST_PART, MAX_LEFT)) return;
      warn(
        expiryOf(validity, wallClock()) ??
          `the grant of this node expires on ${dateOf(until)}; ${REMEDY}`,
      );
    };
    check();
  }

  /** Ends the warnings. A later `watch` has no effect: a `join` may end after the node was closed. */
  close(): void {
    this.#cancel?.();
    this.#cancel = () => {};
  }
}

const REMEDY = "sign its key again, and restart it with the new grant";

/** Says that a grant has expired. Returns `null` if it has not. */
export function expiryOf(
  validity: Validity | undefined,
  now: number,
): string | null {
  if (validity === undefined || now < validity.until) return null;
  return `the grant of this node expired on ${
    dateOf(validity.until)
  }; ${REMEDY}`;
}

function dateOf(time: number): string {
  return new Date(time).toISOString().slice(0, 10);
}
