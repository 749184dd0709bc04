import { LeaseClock } from "../../common/lease_clock.ts";

/** The {@linkcode LeaseClock} of an owner. */
export class OwnerClock extends LeaseClock {
  /** Reads the clock, as it requires at short intervals. */
  check(): void {
    this.now();
  }
}
