/**
 * Keeps a connection on which the database announces packets. Notifications only save time: without them the relay
 * polls. `LISTEN` succeeds behind a pooler and delivers nothing, and a connection can go silent. So it counts only
 * while probes arrive, which are sent on another connection.
 */
import type { Clock } from "@devts/routing";
import { backoff } from "@devts/routing/internal";
import type { InboxListener, RelayStore } from "./store.ts";

/** Time between two probes, and in which one must arrive after its commit, in ms. */
const PROBE_INTERVAL = 5_000;
const PROBE_TIMEOUT = 1_000;
/** Pause before another connection, in ms. It doubles with each one that has delivered no probe. */
const MIN_PAUSE = 500;
const MAX_PAUSE = 600_000;
/** Longest pause if an earlier connection has worked, in ms. */
const MAX_PAUSE_IF_PROVEN = 10_000;

/** The relay, as its notifications use it. */
export interface NotificationsOwner extends Pick<InboxListener, "arrived"> {
  /** `listener` or `isProbeDue` has changed. */
  changed(): void;
}

/** A connection that listens. */
interface Subscription {
  readonly end: AbortController;
  /** Its process in the database; `null` while it opens. */
  pid: number | null;
  /** Number of probes that it has delivered. */
  probes: number;
}

/** The notifications of one inbox. */
export class Notifications {
  /** `true` if the next renewal should send a probe. */
  isProbeDue = false;
  readonly #store: RelayStore;
  readonly #clock: Clock;
  readonly #owner: NotificationsOwner;
  #subscription: Subscription | null = null;
  #failures = 0;
  #hasWorked = false;
  #isWanted = false;
  #cancel = (): void => {};

  constructor(store: RelayStore, clock: Clock, owner: NotificationsOwner) {
    this.#store = store;
    this.#clock = clock;
    this.#owner = owner;
  }

  /** The process of the database that listens; `null` unless its probes arrive. */
  get listener(): number | null {
    return this.#subscription?.probes ? this.#subscription.pid : null;
  }

  start(): void {
    if (this.#isWanted) return;
    this.#isWanted = true;
    this.#subscribe();
  }

  stop(): void {
    this.#isWanted = false;
    this.#unsubscribe();
  }

  /** Notes that a probe is being sent. Returns the function to call once it is committed. */
  probe(): () => void {
    const subscription = this.#subscription;
    const before = subscription?.probes;
    return () => {
      if (!subscription || subscription !== this.#subscription) return;
      this.isProbeDue = false;
      // A second timer lets a process that was stalled read its sockets first.
      this.#after(PROBE_TIMEOUT, () =>
        this.#after(PROBE_TIMEOUT / 10, () => {
          if (subscription.probes === before) return this.#fail(subscription);
          this.#after(PROBE_INTERVAL, () => this.isProbeDue = true);
        }));
    };
  }

  async #subscribe(): Promise<void> {
    const { listen } = this.#store;
    if (!listen) return;
    const end = new AbortController();
    const subscription: Subscription = { end, pid: null, probes: 0 };
    this.#subscription = subscription;
    try {
      subscription.pid = await listen({
        arrived: (packet) => this.#owner.arrived(packet),
        probed: () => {
          if (subscription.probes++ > 0) return;
          this.#failures = 0;
          this.#hasWorked = true;
          this.#owner.changed();
        },
        ended: () => this.#fail(subscription),
      }, end.signal);
    } catch {
      return this.#fail(subscription);
    }
    if (subscription !== this.#subscription) return;
    this.isProbeDue = true;
    this.#owner.changed();
  }

  #fail(subscription: Subscription): void {
    if (subscription !== this.#subscription) return;
    this.#unsubscribe();
    const longest = this.#hasWorked ? MAX_PAUSE_IF_PROVEN : MAX_PAUSE;
    this.#after(
      backoff(this.#failures++, MIN_PAUSE, longest),
      () => this.#subscribe(),
    );
    this.#owner.changed();
  }

  #unsubscribe(): void {
    const subscription = this.#subscription;
    this.#subscription = null;
    this.isProbeDue = false;
    this.#cancel();
    subscription?.end.abort();
  }

  #after(time: number, step: () => void): void {
    this.#cancel();
    this.#cancel = this.#clock.after(time, step);
  }
}
