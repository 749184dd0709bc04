/**
 * Moves the packets of one inbox through the database. One statement runs at a time, which keeps their order: it
 * sends all that waits, and takes all that has arrived.
 */
import { Condition, nextTurn } from "@devts/node/internal";
import type { Clock } from "@devts/routing";
import { pause } from "@devts/routing/clock";
import { backoff } from "@devts/routing/internal";
import { Notifications } from "./notifications.ts";
import { PollPace } from "./poll_pace.ts";
import type { Delivery, Exchange, RelayStore, StoredPacket } from "./store.ts";
import type { RelayStream } from "./stream.ts";
import { Streams } from "./streams.ts";

/** Longest time between two renewals of the inbox, in ms. After half of it, any statement renews it. */
const RENEWAL_INTERVAL = 1_000;
/** Time in which all others renew their inboxes after an outage, in ms. */
const GRACE = 2_000;
/** Time for which polling goes on beside a new listener, of which running statements of others know nothing, in ms. */
const OVERLAP = 100;
/** Time, and number of sent bytes, after which the table is swept. */
const SWEEP_INTERVAL = 10_000;
const SWEEP_SIZE = 16_777_216;
/** Shortest and longest pause before a retry, in ms. */
const MIN_PAUSE = 20;
const MAX_PAUSE = 500;
/** Number of packets from notifications after which a statement deletes them. */
const MAX_TAKEN = 64;
/** Time for the last statements, in ms. They carry the goodbye, without which others take the stop for a crash. */
const CLOSE_TIMEOUT = 3_000;

/** An inbox is closed without users, asleep without streams, and otherwise awake. Asleep, it sends no statements. */
export class Inbox {
  readonly streams: Streams = new Streams(() => this.wake());
  readonly #store: RelayStore;
  readonly #clock: Clock;
  readonly #notifications: Notifications;
  readonly #pace = new PollPace();
  readonly #sleeps: boolean;
  #users = 0;
  /** Aborts when the inbox has closed. */
  #open = new AbortController();
  #changed = new Condition(this.#open.signal);
  #closed = Promise.resolve();
  #attempted = Promise.withResolvers<void>();
  #running: Promise<void> | null = null;
  #isDue = false;
  #exchanges = 0;
  /** The packets that the next statement deletes. */
  readonly #taken: [peer: string, n: number][] = [];
  /** When the inbox was last renewed, in ms; `null` before the first time. */
  #renewedAt: number | null = null;
  #isRenewalDue = false;
  /** Time until which other inboxes may look expired by mistake, in ms. */
  #graceEnd = -Infinity;
  #pollEnd = -Infinity;
  #swept = { at: -Infinity, bytes: 0 };

  /** @param sleeps `true` if somebody else renews the inbox while it has no streams, and calls `wake` for its packets. */
  constructor(store: RelayStore, clock: Clock, sleeps: boolean) {
    this.#store = store;
    this.#clock = clock;
    this.#sleeps = sleeps;
    this.#open.abort();
    this.#notifications = new Notifications(store, clock, {
      arrived: (packet) => this.#arrived(packet),
      changed: () => {
        this.#pollEnd = clock.now() + OVERLAP;
        this.#renew();
      },
    });
  }

  /** `true` if it is open, and does not renew itself. */
  get isAsleep(): boolean {
    return this.#users > 0 && this.#running === null;
  }

  /** `true` if notifications arrive. */
  get isNotified(): boolean {
    return this.#notifications.listener !== null;
  }

  /** Keeps the inbox open until the result is called. For the last user, that resolves once it has closed. */
  async use(): Promise<() => Promise<void>> {
    if (this.#users++ === 0) {
      this.#closed = this.#closed.then(() => this.#start());
    }
    await this.#closed;
    let released: Promise<void> | undefined;
    return () =>
      released ??= --this.#users === 0
        ? this.#closed = this.#closed.then(() => this.#stop())
        : Promise.resolve();
  }

  /** Resolves once others can find the inbox, or the first attempt has failed. Call it as a user. */
  registered(): Promise<void> {
    return this.#attempted.promise;
  }

  /** Opens a stream. Call it as a user. */
  dial(peer: string, port: number): RelayStream {
    this.#pace.hurry(this.#clock.now());
    // It finds out whether the peer exists.
    this.#isRenewalDue = true;
    return this.streams.dial(peer, port);
  }

  /** Sends a statement soon. */
  wake(): void {
    this.#isDue = true;
    this.#changed.notify();
    if (this.#open.signal.aborted) return;
    this.#running ??= this.#run(this.#open.signal);
  }

  #renew(): void {
    this.#isRenewalDue = true;
    this.wake();
  }

  #start(): void {
    this.#open = new AbortController();
    this.#changed = new Condition(this.#open.signal);
    this.#renewedAt = null;
    this.#attempted = Promise.withResolvers();
    this.#store.open();
    this.#renew();
  }

  async #stop(): Promise<void> {
    const open = this.#open;
    const late = pause(this.#clock, CLOSE_TIMEOUT, open.signal);
    const remove = async (): Promise<void> => {
      while (this.#running) await this.#running;
      if (!open.signal.aborted) await this.#store.remove();
    };
    this.#changed.notify();
    // An inbox that stays expires by itself.
    if (this.#store.failure === null) await Promise.race([remove(), late]);
    open.abort();
    await this.#store.close();
    await this.#running;
  }

  /** `true` if it has no streams, and need not renew itself. */
  get #isIdle(): boolean {
    return this.streams.isEmpty && (this.#sleeps || this.#users === 0);
  }

  get #hasWork(): boolean {
    return this.#isDue || this.#taken.length > 0 || !this.#isIdle;
  }

  async #run(signal: AbortSignal): Promise<void> {
    this.#pace.hurry(this.#clock.now());
    do {
      await this.#due();
      // What else is sent in this turn shares the statement.
      await nextTurn(this.#clock);
      if (signal.aborted) break;
      if (this.#isIdle) this.#stopListening();
      else this.#notifications.start();
      await this.#exchange(signal);
      if (this.#isSweepDue && !signal.aborted) await this.#sweep();
    } while (this.#hasWork && !signal.aborted);
    this.#notifications.stop();
    this.#running = null;
  }

  /** Others would take a listener that has gone for a crash. */
  #stopListening(): void {
    this.#isRenewalDue ||= this.isNotified;
    this.#notifications.stop();
  }

  /** Resolves once a statement is due. */
  async #due(): Promise<void> {
    if (this.#isDue || this.streams.hasOutput || this.#isIdle) return;
    const now = this.#clock.now();
    const renewal = (this.#renewedAt ?? -Infinity) + RENEWAL_INTERVAL - now;
    const polls = !this.isNotified || now < this.#pollEnd;
    const poll = polls ? this.#pace.interval(now) : Infinity;
    const cancel = this.#clock.after(
      Math.max(0, Math.min(renewal, poll)),
      () => this.#changed.notify(),
    );
    await this.#changed.next();
    cancel();
  }

  /** Sends a statement until it succeeds. */
  async #exchange(signal: AbortSignal): Promise<void> {
    const n = ++this.#exchanges;
    const send = this.streams.drain();
    const taken = this.#taken.splice(0);
    this.#isDue = false;
    for (let attempt = 0; !signal.aborted; attempt++) {
      const now = this.#clock.now();
      const renewal = this.#renewal(now);
      const probed = renewal?.probe ? this.#notifications.probe() : null;
      const delivery = await this.#store.exchange({ n, send, taken, renewal });
      this.#attempted.resolve();
      if (delivery && !signal.aborted) {
        probed?.();
        if (send.length > 0) this.#pace.note(now);
        this.#deliver(delivery);
        if (renewal) this.#renewed(now, delivery);
        return;
      }
      this.#isRenewalDue = true;
      await pause(this.#clock, backoff(attempt, MIN_PAUSE, MAX_PAUSE), signal);
    }
  }

  #renewal(now: number): Exchange["renewal"] {
    const age = now - (this.#renewedAt ?? -Infinity);
    if (!this.#isRenewalDue && age < RENEWAL_INTERVAL / 2) return undefined;
    this.#isRenewalDue = false;
    const { listener, isProbeDue: probe } = this.#notifications;
    return { listener, peers: this.streams.peers, probe };
  }

  #deliver({ packets, hasMore }: Delivery): void {
    for (const packet of packets) this.#take(packet);
    if (packets.length > 0) this.#pace.note(this.#clock.now());
    this.#isDue ||= hasMore;
  }

  /** A packet that comes with its notification saves a statement. */
  #arrived(packet: StoredPacket | null): void {
    const isNext = packet && this.#taken.length < MAX_TAKEN &&
      this.streams.isNext(packet);
    if (isNext) this.#take(packet);
    else this.wake();
  }

  #take(packet: StoredPacket): void {
    this.#taken.push([packet.peer, packet.n]);
    this.streams.receive(packet);
  }

  #renewed(at: number, { gone, exited, wasOverdue, hasMore }: Delivery): void {
    const now = this.#clock.now();
    // After an outage or a step of the database's clock, all inboxes look expired.
    if (wasOverdue && this.#renewedAt !== null) this.#graceEnd = now + GRACE;
    this.#renewedAt = at;
    // The last packets of a peer that has closed may still be in the table.
    if (now < this.#graceEnd || hasMore) return;
    for (const peer of gone) {
      // As on TCP, a timeout tells the node that the process may continue.
      const error = !exited.includes(peer)
        ? Object.assign(new Error("its process has stopped answering"), {
          code: "ETIMEDOUT",
        })
        : new Error("its process has stopped");
      this.streams.break(error, peer);
    }
  }

  get #isSweepDue(): boolean {
    const now = this.#clock.now();
    const { at, bytes } = this.#swept;
    const sent = this.streams.counters.relaySentBytes - bytes;
    if (now < this.#graceEnd) return false;
    return now - at >= SWEEP_INTERVAL || sent >= SWEEP_SIZE ||
      sent > 0 && !this.#hasWork;
  }

  async #sweep(): Promise<void> {
    const bytes = this.streams.counters.relaySentBytes;
    this.#swept = { at: this.#clock.now(), bytes };
    await this.#store.sweep();
  }
}
