import { noop } from "../common/timers.ts";
import { Planned } from "./event_heap.ts";
import { seededRandom, seedFor } from "../common/random.ts";
import type { ClockSkew, VirtualHost } from "./virtual_types.ts";
import { BEGINNING, type World } from "./virtual_world.ts";
import type { Clock, NodeId } from "../types.ts";

/** Kinds of events in the hash of the trace. */
const TIMER = 1;
const CALL = 2;
export const ARRIVAL = 3;

/** An event of a machine, handled once the machine is not paused or busy. */
export abstract class HostEvent extends Planned {
  readonly host: Host;

  constructor(host: Host) {
    super();
    this.host = host;
  }

  run(): void {
    this.host.take(this);
  }

  /** Handles the event. */
  abstract perform(): void;
  /** Adds the event to the hash of the trace. */
  abstract hash(): void;
  /** Returns the line of the trace for this event. */
  abstract describe(): string;
}

/**
 * A machine with a program. Events wait while it is paused or busy. Events of an earlier
 * run of the program have no effect.
 */
export abstract class Host implements VirtualHost {
  readonly id: NodeId;
  readonly index: number;
  readonly world: World;
  running = false;
  /** True after a power failure: the machine answers nothing. */
  silent = false;
  /** Number of times that the program was started. */
  runs = 0;
  /** Number of pending timers of the current run. */
  timers = 0;
  protected onEvent: (() => void) | undefined;
  #pausedUntil = -Infinity;
  #busyUntil = -Infinity;
  /** Computing time of each event, in ms. */
  #pace = 0;
  #backlog: HostEvent[] = [];
  /** Index of the next event in `#backlog`. */
  #next = 0;
  /** True while an event of this machine is handled. */
  #isHandling = false;
  readonly #wake: Wake;
  /** Speed of the clocks; 1: exact. */
  #rate = 1;
  /** Time that the clocks had measured at `#measured`, in ms. */
  #elapsed = 0;
  #measured = 0;
  #wallOffset: number;
  #origin = 0;

  /** `index` is the number of machines that were added before. */
  constructor(
    world: World,
    index: number,
    id: NodeId,
    clock: ClockSkew = {},
  ) {
    this.world = world;
    this.id = id;
    this.index = index;
    this.#wake = new Wake(this);
    this.#wallOffset = clock.offset ?? 0;
    this.#setDrift(clock.drift ?? 0);
  }

  abstract crash(how?: "links" | "silence"): void;
  abstract restart(): void;
  /** Called when the program has ended. */
  protected abstract stopped(): void;
  /** Called after each event. */
  protected abstract after(): void;

  pause(): void {
    if (!this.running) return;
    this.world.note(`pause ${this.id}`);
    this.#pausedUntil = Infinity;
  }

  resume(): void {
    this.world.note(`resume ${this.id}`);
    this.#pausedUntil = -Infinity;
    this.wake();
  }

  stall(ms: number): void {
    if (!this.running) return;
    this.world.note(`stall ${this.id} for ${ms} ms`);
    const end = this.world.heap.now + ms;
    this.#pausedUntil = Math.max(this.#pausedUntil, end);
    this.world.plan(ms, () => this.wake());
  }

  slow(ms: number): void {
    this.world.note(`slow ${this.id} to ${ms} ms`);
    this.#pace = ms;
  }

  setClock({ offset, drift }: ClockSkew): void {
    this.world.note(`clock of ${this.id}: ${offset} ${drift}`);
    if (offset !== undefined) this.#wallOffset = offset;
    if (drift !== undefined) this.#setDrift(drift);
  }

  wallClock(): number {
    return BEGINNING + this.#wallOffset + this.#passed();
  }

  /** Returns true if this run of the program has not ended. */
  isRun(run: number): boolean {
    return this.running && this.runs === run;
  }

  /** Handles an event now, or once the machine is no longer paused or busy. */
  take(event: HostEvent): void {
    if (this.#isAwake() && this.#backlog.length === 0) this.#execute(event);
    else this.#backlog.push(event);
  }

  /** Calls back at once during an event of this machine; otherwise as a new event. */
  call(callback: () => void, what: string): void {
    if (this.#isHandling) callback();
    else this.take(new Call(this, callback, what));
  }

  /** Calls back in `delay` ms, unless this run has ended by then. */
  later(delay: number, callback: () => void, what: string): Planned {
    const event = new Call(this, callback, what);
    this.world.heap.push(event, this.world.heap.now + delay);
    return event;
  }

  /** Handles the events that have waited. */
  wake(): void {
    while (this.#isAwake()) {
      const event = this.#backlog[this.#next];
      if (event === undefined) return this.#clearBacklog();
      this.#next++;
      this.#execute(event);
      if (this.onEvent) return void this.world.plan(0, () => this.wake());
    }
  }

  /** Begins a new run of the program. */
  protected begin(): void {
    this.runs++;
    this.running = true;
    this.silent = false;
    this.timers = 0;
    this.#origin = Math.max(0, this.#wallOffset);
  }

  /** Ends the program and drops the events that wait for it. */
  protected end(): void {
    this.running = false;
    this.#pausedUntil = -Infinity;
    this.#busyUntil = -Infinity;
    this.#clearBacklog();
    this.stopped();
  }

  /** Returns the clock for this run of the program. */
  protected makeClock(): Clock {
    const { runs } = this;
    return {
      now: () => this.#origin + this.#passed(),
      after: (delay, callback) => {
        // JavaScript code of a crashed program goes on until its next await.
        if (!this.isRun(runs)) return noop;
        const timer = new Timer(this, callback);
        const { heap } = this.world;
        const due = delay > 0 ? heap.now + delay / this.#rate : heap.now;
        heap.push(timer, due);
        return () => timer.cancel();
      },
      soon: (callback) => {
        if (this.isRun(runs)) this.later(0, callback, "soon");
      },
    };
  }

  /** Returns the randomness for this run of the program. */
  protected makeRandom(): () => number {
    return seededRandom(seedFor(this.world.seed, `${this.id} ${this.runs}`));
  }

  #isAwake(): boolean {
    const { now } = this.world.heap;
    return now >= this.#pausedUntil && now >= this.#busyUntil;
  }

  #clearBacklog(): void {
    if (this.#backlog.length > 0) this.#backlog = [];
    this.#next = 0;
  }

  #execute(event: HostEvent): void {
    const { world } = this;
    world.trace.time(world.heap.now);
    event.hash();
    if (world.trace.isRecorded) world.record(event.describe());
    this.onEvent?.();
    this.#isHandling = true;
    try {
      event.perform();
    } finally {
      this.#isHandling = false;
    }
    this.after();
    if (this.#pace > 0) this.#keepBusy();
  }

  #keepBusy(): void {
    const { heap } = this.world;
    this.#busyUntil = heap.now + this.#pace;
    heap.remove(this.#wake);
    heap.push(this.#wake, this.#busyUntil);
  }

  #setDrift(drift: number): void {
    if (!(drift >= -0.5 && drift <= 1)) {
      throw new RangeError(
        `Cannot let the clock of "${this.id}" drift by ${drift}: it must be −0.5 to 1`,
      );
    }
    this.#elapsed = this.#passed();
    this.#measured = this.world.heap.now;
    this.#rate = 1 + drift;
  }

  /** Returns the time that the clocks have measured since the start, in ms. */
  #passed(): number {
    const passed = this.world.heap.now - this.#measured;
    return this.#elapsed + (this.#rate === 1 ? passed : passed * this.#rate);
  }
}

/** Ends the computing time of an event. */
class Wake extends Planned {
  readonly #host: Host;

  constructor(host: Host) {
    super();
    this.#host = host;
  }

  run(): void {
    this.#host.wake();
  }
}

class Timer extends HostEvent {
  readonly #callback: () => void;
  readonly #run: number;
  #pending = true;

  constructor(host: Host, callback: () => void) {
    super(host);
    this.#callback = callback;
    this.#run = host.runs;
    host.timers++;
  }

  cancel(): void {
    if (!this.#settle()) return;
    this.host.world.heap.remove(this);
  }

  perform(): void {
    if (this.#settle() && this.host.running) this.#callback();
  }

  hash(): void {
    const { trace } = this.host.world;
    trace.int(TIMER);
    trace.int(this.host.index);
  }

  describe(): string {
    return `${this.host.id}: timer`;
  }

  /** Ends the timer. Returns false if it was cancelled or belongs to an earlier run. */
  #settle(): boolean {
    if (!this.#pending || this.host.runs !== this.#run) return false;
    this.#pending = false;
    this.host.timers--;
    return true;
  }
}

class Call extends HostEvent {
  readonly #callback: () => void;
  readonly #what: string;
  readonly #run: number;

  constructor(host: Host, callback: () => void, what: string) {
    super(host);
    this.#callback = callback;
    this.#what = what;
    this.#run = host.runs;
  }

  perform(): void {
    if (this.host.isRun(this.#run)) this.#callback();
  }

  hash(): void {
    const { trace } = this.host.world;
    trace.int(CALL);
    trace.int(this.host.index);
  }

  describe(): string {
    return `${this.host.id}: ${this.#what}`;
  }
}
