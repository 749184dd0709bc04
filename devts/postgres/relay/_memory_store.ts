/** The tables of the relay in memory, with the faults of a database. */
import type { Clock } from "@devts/routing";
import type {
  Delivery,
  Exchange,
  InboxListener,
  RelayStore,
  StoredPacket,
} from "./store.ts";

/** Time after which an inbox expires, in ms. */
const TTL = 4_000;
/** Length up to which a notification has its packet, in bytes. */
const SHORT = 150;

/** What happens to a statement. `late` fails now, and takes effect later. */
export type Fate = "answered" | "refused" | "unanswered" | "late";

/** One database. */
export class MemoryRelay {
  /** Number of exchanges so far. */
  statements = 0;
  /** Decides the fate of each exchange. */
  fate: (inbox: string) => Fate = () => "answered";
  /** `false` drops all notifications, as a pooler does. */
  notifies = true;
  /** The time by which its clock is ahead, in ms. */
  skew = 0;
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #inboxes = new Map<string, { seen: number; listens: boolean }>();
  readonly #listeners = new Map<string, InboxListener>();
  #packets: (StoredPacket & { readonly inbox: string })[] = [];
  #names = 0;

  constructor(clock: Clock, random: () => number) {
    this.#clock = clock;
    this.#random = random;
  }

  /** Number of bytes in the table. */
  get size(): number {
    return this.#packets.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /** Empties the tables, as a crash does. */
  crash(): void {
    this.#packets = [];
    this.#inboxes.clear();
  }

  /** Closes the listening connection of an inbox, as the exit of its process does. */
  disconnect(inbox: string): void {
    this.#listeners.delete(inbox);
  }

  /** Stores a packet, as anybody with access to the table could. */
  plant(inbox: string, packet: StoredPacket): void {
    this.#packets.push({ ...packet, inbox });
  }

  /** Returns a new inbox. */
  store(): RelayStore {
    const name = (++this.#names).toString(16).padStart(16, "0");
    return {
      name,
      failure: null,
      open: () => {},
      close: () => Promise.resolve(),
      exchange: async (exchange) => {
        this.statements++;
        const fate = this.fate(name);
        await this.#delay(2);
        if (fate === "late") {
          this.#delay(500).then(() => this.#run(name, exchange));
        }
        if (fate === "refused" || fate === "late") return null;
        const delivery = this.#run(name, exchange);
        await this.#delay(2);
        return fate === "answered" ? delivery : null;
      },
      sweep: () => {
        this.#packets = this.#packets.filter(({ inbox }) => this.#lives(inbox));
        return Promise.resolve();
      },
      listen: (listener, signal) => {
        this.#listeners.set(name, listener);
        signal.addEventListener("abort", () => this.#listeners.delete(name));
        return Promise.resolve(1);
      },
      remove: () => {
        this.#inboxes.delete(name);
        this.#packets = this.#packets.filter(({ inbox }) => inbox !== name);
        return Promise.resolve();
      },
    };
  }

  #run(name: string, { n, send, taken, renewal }: Exchange): Delivery {
    this.#packets = this.#packets.filter((one) =>
      one.inbox !== name ||
      !taken.some(([peer, n]) => one.peer === peer && one.n === n)
    );
    for (const { peer: inbox, bytes } of send) {
      const isStored = this.#packets.some((one) =>
        one.inbox === inbox && one.peer === name && one.n === n
      );
      if (!isStored) this.#packets.push({ inbox, peer: name, n, bytes });
      const short = bytes.length <= SHORT ? { peer: name, n, bytes } : null;
      if (this.#inboxes.get(inbox)?.listens) {
        this.#notify(inbox, (to) => to.arrived(short));
      }
    }
    const wasOverdue = renewal !== undefined && this.#age(name) >= TTL / 2;
    if (renewal) {
      const listens = renewal.listener !== null;
      this.#inboxes.set(name, { seen: this.#now, listens });
      if (renewal.probe) this.#notify(name, (to) => to.probed());
    }
    const gone = renewal?.peers.filter((peer) => !this.#lives(peer)) ?? [];
    return {
      packets: this.#packets.filter(({ inbox }) => inbox === name)
        .sort((a, b) => a.n - b.n),
      hasMore: false,
      gone,
      exited: gone.filter((peer) =>
        this.#inboxes.get(peer)?.listens && !this.#listeners.has(peer)
      ),
      wasOverdue,
    };
  }

  get #now(): number {
    return this.#clock.now() + this.skew;
  }

  #age(name: string): number {
    return Math.abs(this.#now - (this.#inboxes.get(name)?.seen ?? -Infinity));
  }

  #lives(name: string): boolean {
    return this.#age(name) < TTL;
  }

  #notify(name: string, tell: (listener: InboxListener) => void): void {
    if (!this.notifies) return;
    this.#delay(2).then(() => {
      const listener = this.#listeners.get(name);
      if (listener) tell(listener);
    });
  }

  #delay(longest: number): Promise<void> {
    return new Promise((resolve) =>
      this.#clock.after(longest * this.#random(), resolve)
    );
  }
}
