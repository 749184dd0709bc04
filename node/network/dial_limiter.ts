import type { Clock } from "@devts/routing";
import { TokenBucket } from "@devts/routing/clock";
import { setBounded } from "../common/bounded.ts";
import { sourceOf } from "./address.ts";
import type { LimitHits, NodeLimits } from "../limits.ts";

/** Maximum number of hosts in each table. */
const MAX_HOSTS = 4_096;
/** Each host where no node has answered gets at most one in this many simultaneous dials. */
const HOST_SHARE = 4;

/** Options of {@linkcode DialLimiter}. */
export interface DialLimiterOptions {
  readonly clock: Clock;
  readonly limits: Required<NodeLimits>;
  readonly limitHits: LimitHits;
}

/**
 * Limits how often each host is dialled. Members report the addresses of other nodes, so a
 * false report could make the whole cluster dial a machine that runs no node.
 */
export class DialLimiter {
  readonly #options: DialLimiterOptions;
  // Other nodes choose the keys, so they are prefixed.
  readonly #buckets = new Map<string, TokenBucket>();
  readonly #answered = new Map<string, true>();
  /** Number of running dials to each host, if there are any. */
  readonly #running = new Map<string, number>();

  constructor(options: DialLimiterOptions) {
    this.#options = options;
  }

  /** Exempts a host, as a node has answered there. */
  answered(address: string): void {
    setBounded(this.#answered, keyOf(address), true, MAX_HOSTS);
  }

  /**
   * Returns true if an address may be dialled now. Dials that nobody answers take long, so
   * one host gets only a share of the simultaneous dials.
   */
  mayDial(address: string): boolean {
    const key = keyOf(address);
    if (key === "p:local" || this.#answered.has(key)) return true;
    const { clock, limits, limitHits } = this.#options;
    const max = Math.max(1, Math.floor(limits.dials / HOST_SHARE));
    if ((this.#running.get(key) ?? 0) >= max) {
      limitHits.dialsPerAddress++;
      return false;
    }
    const known = this.#buckets.get(key);
    const bucket = known ??
      new TokenBucket(2 * limits.dialsPerAddress, limits.dialsPerAddress);
    setBounded(this.#buckets, key, bucket, MAX_HOSTS);
    if (bucket.take(clock.now())) return true;
    limitHits.dialsPerAddress++;
    return false;
  }

  /** Counts a running dial. Call the returned function when it has ended. */
  start(address: string): () => void {
    const key = keyOf(address);
    this.#running.set(key, (this.#running.get(key) ?? 0) + 1);
    return () => {
      const rest = (this.#running.get(key) ?? 1) - 1;
      if (rest > 0) this.#running.set(key, rest);
      else this.#running.delete(key);
    };
  }
}

function keyOf(address: string): string {
  return `p:${sourceOf(address)}`;
}
