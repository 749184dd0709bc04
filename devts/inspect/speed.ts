/**
 * Measures how fast a cluster carries messages. Inspected nodes answer the event
 * `inspect/bench` with the number of such messages that they have received from the sender.
 * So one event measures round trips (as a request) and lost events.
 */
import type { Scope } from "@devts/node";

/** Maximum number of senders whose messages a node counts. */
const MAX_SENDERS = 64;
/** Maximum number of round trips that are kept for each node. */
const MAX_SAMPLES = 100_000;
/** Time that a node has to answer, in ms. */
const TIMEOUT = 5_000;
/** Time between two groups of events, in ms. */
const TICK = 10;

/** The event between inspected nodes. */
export interface BenchEvents {
  /** Returns the number of these messages that the sender has sent, this one included. */
  bench(filler: Uint8Array): number;
}

/** Limits of a measurement. */
export interface BenchOptions {
  /** Ids of the nodes to measure; all that answer if it is empty. */
  readonly ids: readonly string[];
  /** Maximum number of messages per second, to all nodes together. */
  readonly rate: number;
  /** Size of the data of a message, in bytes. */
  readonly size: number;
  /** Duration, in s. The first half measures round trips, the second half events. */
  readonly seconds: number;
  /** Is called with the finished part: 0 to 1. */
  progress(part: number): void;
}

/** The results of one node. */
export interface NodeBench {
  readonly id: string;
  /** Round trips of requests, in ms. */
  readonly roundTrip: {
    readonly count: number;
    readonly median: number;
    readonly p99: number;
    readonly max: number;
  };
  /** Number of events that were sent to the node. */
  readonly sent: number;
  /** Number of these events that it has received. */
  readonly received: number;
  /** Number of events per second that it has received. */
  readonly perSecond: number;
}

/** Measures the nodes that answer, which are none if no other node is inspected. */
export type Bench = (options: BenchOptions) => Promise<readonly NodeBench[]>;

/** A node that is being measured. */
interface Target {
  readonly id: string;
  readonly roundTrips: number[];
  /** Number of messages that the node has received before the events. */
  before: number;
  sent: number;
}

/** Answers the measurements of other nodes. Returns a function that measures them. */
export function benchOf<E extends BenchEvents>(scope: Scope<E>): Bench;
export function benchOf(scope: Scope<BenchEvents>): Bench {
  const received = new Map<string, number>();
  scope.on("bench", (_, { from }) => {
    const count = (received.get(from) ?? 0) + 1;
    if (count === 1 && received.size === MAX_SENDERS) {
      for (const oldest of received.keys()) {
        received.delete(oldest);
        break;
      }
    }
    received.set(from, count);
    return count;
  });
  return async (options) => {
    const targets = await findTargets(scope, options.ids);
    if (targets.length === 0) return [];
    await measureRoundTrips(scope, targets, options);
    return measureEvents(scope, targets, options);
  };
}

async function findTargets(
  scope: Scope<BenchEvents>,
  ids: readonly string[],
): Promise<Target[]> {
  const targets: Target[] = [];
  const replies = scope.requestMany("bench", new Uint8Array(0), {
    timeout: 2_000,
  });
  for await (const { from, data } of replies) {
    if (from === scope.id || typeof data !== "number") continue;
    if (ids.length > 0 && !ids.includes(from)) continue;
    targets.push({ id: from, roundTrips: [], before: data, sent: 0 });
  }
  return targets.sort((a, b) => a.id < b.id ? -1 : 1);
}

/** Sends one request after another, to each node in turn. */
async function measureRoundTrips(
  scope: Scope<BenchEvents>,
  targets: readonly Target[],
  { rate, size, seconds, progress }: BenchOptions,
): Promise<void> {
  const filler = fillerOf(size);
  const start = performance.now();
  const end = start + seconds * 500;
  for (let i = 0;; i++) {
    const now = performance.now();
    if (now >= end) break;
    const early = start + i * 1_000 / rate - now;
    if (early >= 1) await pause(Math.min(early, end - now));
    const target = targets[i % targets.length];
    if (target === undefined) break;
    const sentAt = performance.now();
    target.before = await scope.request(target.id, "bench", filler, {
      timeout: TIMEOUT,
    });
    if (target.roundTrips.length < MAX_SAMPLES) {
      target.roundTrips.push(performance.now() - sentAt);
    }
    progress((sentAt - start) / (end - start) / 2);
  }
}

/** Sends events to all nodes in turn, and asks how many have arrived. */
async function measureEvents(
  scope: Scope<BenchEvents>,
  targets: readonly Target[],
  { rate, size, seconds, progress }: BenchOptions,
): Promise<readonly NodeBench[]> {
  const filler = fillerOf(size);
  const start = performance.now();
  const duration = seconds * 500;
  let sent = 0;
  for (;;) {
    const elapsed = performance.now() - start;
    if (elapsed >= duration) break;
    progress(0.5 + elapsed / duration / 2);
    // After a pause, at most the events of two groups follow at once.
    const due = Math.min(
      Math.ceil(elapsed * rate / 1_000) - sent,
      Math.ceil(2 * TICK * rate / 1_000),
    );
    const outcomes = new Set<Promise<unknown>>();
    for (let i = 0; i < due; i++) {
      const target = targets[sent++ % targets.length];
      if (target === undefined) break;
      target.sent++;
      outcomes.add(scope.send(target.id, "bench", filler));
    }
    // The promises resolve once the queues have room again.
    await Promise.allSettled([...outcomes]);
    await pause(due > 0 && rate > 1_000_000 / TICK ? 0 : TICK);
  }
  return await Promise.all(targets.map(async (target) => {
    const { id, before } = target;
    const total = await scope.request(id, "bench", new Uint8Array(0), {
      timeout: TIMEOUT,
    });
    const received = total - before - 1;
    const elapsed = performance.now() - start;
    const perSecond = Math.round(received * 1_000 / elapsed);
    const roundTrip = summaryOf(target.roundTrips);
    return { id, roundTrip, sent: target.sent, received, perSecond };
  }));
}

function summaryOf(roundTrips: readonly number[]): NodeBench["roundTrip"] {
  const sorted = roundTrips.toSorted((a, b) => a - b);
  const at = (part: number): number =>
    Math.round((sorted[Math.floor(part * (sorted.length - 1))] ?? 0) * 1_000) /
    1_000;
  return { count: sorted.length, median: at(0.5), p99: at(0.99), max: at(1) };
}

/** Returns random bytes, which plugins cannot compress. */
function fillerOf(size: number): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(size));
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
