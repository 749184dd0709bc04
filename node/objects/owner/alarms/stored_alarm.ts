/**
 * A key stores one alarm, but three parts need one: the application, the outbox for its retries, and the log for its
 * sweep. The key stores the earliest of their times.
 *
 * The parts form a chain: application → outbox → log → key. Each **sharer** gets the alarm of the parts before it as
 * `own`, and saves that in a row of its own. So the order of the chain is part of the stored format.
 *
 * All times are in ms since 1970, and 0 stands for no alarm.
 */

/** A part of devts that shares the stored alarm with the application. */
export interface AlarmSharer {
  /** Returns the earlier of `own` and its time. */
  storedAlarm(own: number): number;
  /** Returns the `own` from which a stored alarm was made. */
  ownAlarm(stored: number): number;
  /** Does its work, if its time has come. */
  fire(own: number): void;
  /** Saves `own` and its time with the next write. */
  beforeWrite(own: number): void;
}

/** The alarm that a key stores. */
export class StoredAlarm {
  readonly #application: { time: number };
  /** The sharers in the order of the chain. */
  readonly #sharers: AlarmSharer[] = [];

  constructor(application: { time: number }) {
    this.#application = application;
  }

  get time(): number {
    let { time } = this.#application;
    for (const sharer of this.#sharers) time = sharer.storedAlarm(time);
    return time;
  }

  /** Adds a sharer right after the application, whose time has so far included that of the sharer. */
  add(sharer: AlarmSharer): void {
    this.#sharers.unshift(sharer);
    this.#application.time = sharer.ownAlarm(this.#application.time);
  }

  /** Tells all sharers that the alarm fires, or that the key is about to be written. */
  notify(event: "fire" | "beforeWrite"): void {
    let { time } = this.#application;
    for (const sharer of this.#sharers) {
      sharer[event](time);
      time = sharer.storedAlarm(time);
    }
  }
}
