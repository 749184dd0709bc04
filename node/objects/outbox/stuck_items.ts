/** The items of a partition that their targets have not taken. They stay listed while their objects are evicted. */
import { backoff } from "@devts/routing/internal";
import type { Pause } from "./inbox.ts";

/** Maximum number of listed lanes. The outboxes retry further ones at each of their alarms. */
const MAX_LANES = 10_000;
/** Shortest and longest pause before a call is tried again, in ms. */
const MIN_PAUSE = 500;
const MAX_PAUSE = 25_000;

/** The first item that an object cannot send to an address. Later ones for that address wait behind it. */
export interface StuckItem {
  /** The key of the object, and the lane of its outbox. */
  readonly key: string;
  readonly lane: string;
  readonly address: string;
  readonly id: string;
  /** The method of a durable call; "" for a job or a message. */
  readonly method: string;
  /** Why the last attempt has failed. */
  readonly error: string;
  readonly attempts: number;
  /** Time of the first failed attempt of this owner, and of the next one, in ms since 1970. */
  readonly since: number;
  readonly retryAt: number;
  /** Is set if its target lets it pause. */
  readonly pause?: Pause | undefined;
  /** `true` once an operator has asked for a retry. */
  isReleased?: boolean;
}

/** The lanes of a partition whose last delivery has failed. */
export class StuckItems {
  readonly #lanes = new Map<string, StuckItem>();

  get size(): number {
    return this.#lanes.size;
  }

  values(): Iterable<StuckItem> {
    return this.#lanes.values();
  }

  get(key: string, lane: string): StuckItem | undefined {
    return this.size > 0 ? this.#lanes.get(nameOf(key, lane)) : undefined;
  }

  /** Notes a failed attempt. `now` is in ms since 1970. */
  failed(
    item: Omit<StuckItem, "attempts" | "since" | "retryAt">,
    now: number,
  ): void {
    const last = this.get(item.key, item.lane);
    if (!last && this.size >= MAX_LANES) return;
    const { attempts = 0, since = now } = last ?? {};
    const wait = item.pause?.time ?? backoff(attempts, MIN_PAUSE, MAX_PAUSE);
    const retryAt = now + Math.min(wait, MAX_PAUSE);
    this.#lanes.set(nameOf(item.key, item.lane), {
      ...item,
      attempts: attempts + 1,
      since,
      retryAt,
    });
  }

  delete(key: string, lane: string): void {
    if (this.size > 0) this.#lanes.delete(nameOf(key, lane));
  }
}

function nameOf(key: string, lane: string): string {
  return `${key.length} ${key}${lane}`;
}
