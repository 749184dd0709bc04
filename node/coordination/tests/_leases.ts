/**
 * Locks on registers that answer late or never. The machines are stopped, sleep, crash and are
 * cut off, and their clocks run apart and get set. After a node with a newer token has used a
 * lock, no node with an older one may use it.
 */
import { seededRandom, VirtualClock } from "@devts/routing/testing";
import { newCounts } from "../counters.ts";
import type { CoordinationError } from "../errors.ts";
import type { Lock, Locks } from "../locks.ts";
import { memoryRegisters } from "../memory.ts";
import type { ChangeResult, Register, Registers } from "../registers.ts";
import { MachineRun, passTime } from "./_machine.ts";

const KEY = "l/lock";
const TTL = 1_000;
/** End of all faults, in ms. */
const HEALED = 20_000;
const END = 40_000;
/** Time after which a call without an answer fails, in ms. */
const TIMEOUT = 200;
/** Interval between two uses of a held lock, in ms. */
const USE_INTERVAL = 20;

/** The code under test. */
export interface LeaseParts {
  readonly Locks: typeof Locks;
  readonly CoordinationError: typeof CoordinationError;
}

/** Runs a scenario. Resolves to the broken rule, or to `null`, and how often the lock was taken. */
export async function runLeases(
  { Locks, CoordinationError }: LeaseParts,
  seed: number,
): Promise<{ readonly broken: string | null; readonly taken: number }> {
  const random = seededRandom(seed);
  const below = (limit: number): number => Math.floor(random() * limit);
  const time = new VirtualClock();
  const shared = memoryRegisters();
  /** Machines that do not reach the registers. */
  const isolated = new Set<number>();
  const hasPauses = below(2) === 0;
  let newest = 0;
  let taken = 0;
  let lastTaken = 0;
  let broken: string | null = null;

  /** Versions of keys, with the times at which the shared registers got them. */
  const changes = new Map<string, { version: number; at: number }>();
  const knowsAges = seed % 2 === 0;
  /** Reads a key with its age, as a proposer whose clock is fast knows it. */
  async function readShared(key: string): Promise<Register> {
    const register = await shared.read(key);
    const { version, at } = changes.get(key) ?? { version: 0, at: 0 };
    if (!knowsAges || version !== register.version) return register;
    return { ...register, age: 1.03 * (time.now() - at) };
  }
  async function changeShared(
    ...[key, since, value]: Parameters<Registers["change"]>
  ): Promise<ChangeResult> {
    const result = await shared.change(key, since, value);
    const { isMade, version } = result;
    if (isMade) changes.set(key, { version, at: time.now() });
    return result;
  }

  /** The registers as a machine reaches them: an answer may be late or lost. */
  function reach(id: number, run: MachineRun): Registers {
    function call<T>(work: () => Promise<T>, reason: "unsure" | "unreachable") {
      const { promise, resolve, reject } = Promise.withResolvers<T>();
      run.after(
        TIMEOUT,
        () => reject(new CoordinationError(reason, "There was no answer")),
      );
      const delay = below(20) === 0 ? below(3_000) : below(30);
      if (isolated.has(id)) return promise;
      time.after(delay, async () => {
        const result = await work();
        if (isolated.has(id) || below(30) === 0) return;
        time.after(below(30), () => run.run(() => resolve(result)));
      });
      return promise;
    }
    return {
      ready: Promise.resolve(),
      read: (key) => call(() => readShared(key), "unreachable"),
      keys: (prefix) =>
        call(() => Promise.resolve(shared.keys?.(prefix) ?? []), "unreachable"),
      change: (key, version, value) =>
        call(() => changeShared(key, version, value), "unsure"),
    };
  }

  /** Uses a lock until a time has passed, and checks that nobody else has used it since. */
  async function use(lock: Lock, run: MachineRun, limit: number) {
    const end = run.now() + limit;
    while (run.now() < end) {
      const isHeld = lock.token % 2 ? lock.isHeld : !lock.signal.aborted;
      if (!isHeld) return;
      if (lock.token < newest) {
        broken ??= `${time.now()} ms: ${lock.token} was used after ${newest}`;
      }
      newest = Math.max(newest, lock.token);
      await new Promise<void>((resolve) =>
        void run.after(USE_INTERVAL, resolve)
      );
    }
  }

  const machines: MachineRun[] = [];
  /** Starts the process of a machine, which uses the lock again and again. */
  async function start(id: number): Promise<void> {
    const run = new MachineRun(time, 0.97 + 0.06 * random());
    machines[id] = run;
    const locks = new Locks({
      id: `n${id}`,
      registers: reach(id, run),
      clock: run,
      wallClock: run.wallClock,
      random,
      ttl: TTL * (id % 3 + 1),
      counters: newCounts(),
    }, () => {});
    const pause = (ms: number) =>
      new Promise<void>((resolve) => void run.after(ms, resolve));
    // One machine always has a lock of its own, so it keeps its session.
    async function keepSession(): Promise<void> {
      for (;;) {
        const lock = await locks.acquire("l/own");
        while (lock.isHeld) await pause(100);
        await lock.release();
      }
    }
    async function clean(): Promise<void> {
      for (;;) {
        await pause(below(6_000));
        await locks.clean().catch(() => {});
      }
    }
    if (id === 0) keepSession();
    clean();
    for (;;) {
      await pause(below(200));
      // It gives the common lock up after a failed call, and must not keep that.
      const lock = id > 0 && below(3)
        ? await locks.acquire(KEY)
        : await locks.attempt(KEY).catch(() => undefined);
      if (lock === undefined && id === 0 && below(2)) return;
      if (!lock) continue;
      taken++;
      lastTaken = time.now();
      await use(lock, run, below(2_000));
      await lock.release();
    }
  }

  const count = 2 + below(3);
  for (let id = 0; id < count; id++) start(id);
  for (let left = 2 + below(12); left > 0; left--) {
    time.after(below(HEALED - 4_000), () => {
      const id = below(count);
      const run = machines[id];
      const length = below(4_000);
      const kind = hasPauses ? below(5) : 2 + below(2);
      if (kind < 2) {
        run?.stop(kind === 0);
        time.after(length, () => run?.resume());
      } else if (kind === 2) {
        isolated.add(id);
        time.after(length, () => isolated.delete(id));
      } else if (kind === 3) {
        run?.kill();
        start(id);
      } else run?.setWall(below(8_000) - 4_000);
    });
  }
  await passTime(time, END);
  for (const run of machines) run.kill();
  if (broken === null && lastTaken < END - 5 * TTL) {
    broken = `nobody took the lock after ${lastTaken} ms`;
  }
  return { broken, taken };
}
