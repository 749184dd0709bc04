/** Machines whose processes are stopped, sleep and crash, and whose clocks differ. */
import type { Clock } from "@devts/routing";
import type { VirtualClock } from "@devts/routing/testing";

/** A process on a machine, with its clocks and timers. */
export class MachineRun implements Clock {
  readonly #time: VirtualClock;
  readonly #rate: number;
  /** Callbacks that became due while the process did not run. */
  readonly #waiting: (() => void)[] = [];
  #state: "runs" | "stopped" | "asleep" | "dead" = "runs";
  /** Reading of the monotonic clock when the machine last fell asleep or woke. */
  #base = 0;
  #since: number;
  #wallOffset = 0;

  /** `rate` is the speed of its clocks: 1.02 if they are 2 % fast. */
  constructor(time: VirtualClock, rate = 1) {
    this.#time = time;
    this.#rate = rate;
    this.#since = time.now();
  }

  get isRunning(): boolean {
    return this.#state === "runs";
  }

  now(): number {
    if (this.#state === "asleep") return this.#base;
    return this.#base + this.#rate * (this.#time.now() - this.#since);
  }

  /** Returns the time of day, which goes on while the machine sleeps. */
  readonly wallClock = (): number =>
    1e12 + this.#rate * this.#time.now() + this.#wallOffset;

  after(delay: number, callback: () => void): () => void {
    const due = this.now() + delay;
    let isCancelled = false;
    let cancel = (): void => {};
    const wait = (): void => {
      const left = Math.max(0, due - this.now());
      cancel = this.#time.after(left / this.#rate, () => {
        // The clock may have stood still meanwhile.
        if (due - this.now() > 1e-3) return this.run(wait);
        this.run(() => isCancelled || callback());
      });
    };
    wait();
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  soon(callback: () => void): void {
    this.after(0, callback);
  }

  /** Calls back now, or once the process continues. */
  run(callback: () => void): void {
    if (this.#state === "runs") callback();
    else if (this.#state !== "dead") this.#waiting.push(callback);
  }

  /** Stops the process. If the machine sleeps, its monotonic clock stands still, too. */
  stop(sleeps: boolean): void {
    if (this.#state !== "runs") return;
    this.#base = this.now();
    this.#since = this.#time.now();
    this.#state = sleeps ? "asleep" : "stopped";
  }

  /** Continues the process. */
  resume(): void {
    if (this.#state === "dead") return;
    if (this.#state === "asleep") this.#since = this.#time.now();
    this.#state = "runs";
    for (const callback of this.#waiting.splice(0)) this.run(callback);
  }

  /** Kills the process. Nothing of it runs again. */
  kill(): void {
    this.#state = "dead";
    this.#waiting.length = 0;
  }

  /** Changes the time of day, unless the machine sleeps. */
  setWall(by: number): void {
    if (this.#state !== "asleep") this.#wallOffset += by;
  }
}

/**
 * Lets virtual time pass. After each callback the event loop turns, so that promises settle at
 * the time at which they would.
 */
export async function passTime(time: VirtualClock, end: number): Promise<void> {
  let isOver = false;
  time.after(end - time.now(), () => {
    isOver = true;
  });
  while (!isOver) {
    let checks = 0;
    time.until(() => checks++ > 0, Infinity);
    await new Promise<void>((resolve) => setImmediate(resolve));
  }
}
