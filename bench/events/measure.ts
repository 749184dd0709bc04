/**
 * Runs one workload of the benchmark on all systems, in alternating turns, and returns their
 * speed, CPU time and memory. Each system runs in processes of its own.
 */
import { type Figures, fitting, median, medians } from "../report/figures.ts";
import { FIRST } from "./payload.ts";
import type { Kind, Party, Peer } from "./peer.ts";
import { cpuOf, residentOf } from "../harness/processes.ts";

/** A measured workload. Its name is unique and meant for people. */
export type Work = Broadcast | Requests;

/** One publisher sends messages to subscribers, and each of them gets all messages. */
export interface Broadcast {
  readonly type: "broadcast";
  readonly name: string;
  readonly kind: Kind;
  readonly subscribers: number;
}

/** One client sends requests of 128 bytes to a server, which returns them. */
export interface Requests {
  readonly type: "requests";
  readonly name: string;
  /** Number of requests that wait for their reply at the same time. */
  readonly inFlight: number;
  /** `true` if the client is pinned to processor 0 and the server to processor 1. */
  readonly pinned: boolean;
}

/** Options of {@linkcode measure}. */
interface MeasureOptions {
  /** Number of turns of each system after the warm-up. */
  readonly repetitions: number;
  /**
   * Approximate duration of a turn, in ms. It determines the number of messages.
   *
   * @default {1_000}
   */
  readonly duration?: number;
  /** Number of messages in a turn; replaces `duration`. */
  readonly count?: number;
  /** Reports the progress to a person. */
  progress(text: string): void;
}

/** The result of one system. */
export interface Result {
  /** Name of the system. */
  readonly peer: string;
  /** Number of messages in each turn. */
  readonly count: number;
  /** Figures of each turn. */
  readonly samples: readonly Figures[];
  /** Medians of the samples; empty if the system failed. */
  readonly medians: Figures;
  /** The reason, if the system failed. */
  readonly failure?: string;
}

/** Time limit of a start and of a turn, in ms. */
const TIMEOUT = 60_000;
/** Number of messages in the first probe. */
const PROBE = 200;

/**
 * Measures a workload. It starts all systems, warms them up, and then lets each take one
 * turn per repetition. A system that fails takes no further turns.
 *
 * @returns The results of all systems that support the workload, in their order.
 */
export async function measure(
  work: Work,
  peers: readonly Peer[],
  options: MeasureOptions,
): Promise<readonly Result[]> {
  const { repetitions, progress } = options;
  await using all = new AsyncDisposableStack();
  const entrants = peers.filter((peer) => supports(peer, work)).map((peer) =>
    all.use(new Contestant(peer, work))
  );
  for (const entrant of entrants) {
    await entrant.attempt(() => entrant.start());
  }
  for (const entrant of entrants) {
    await entrant.attempt(() => entrant.warmUp(options));
    progress(`warm-up: ${entrant.summary}`);
  }
  for (let repetition = 0; repetition < repetitions; repetition++) {
    for (const entrant of rotated(entrants, repetition)) {
      await entrant.attempt(() => entrant.takeTurn());
    }
    const summaries = entrants.map(({ summary }) => summary).join(", ");
    progress(
      `repetition ${repetition + 1} of ${repetitions}: ${summaries}`,
    );
  }
  return entrants.map((entrant) => entrant.result());
}

/** Returns true if a system supports a workload. */
function supports(peer: Peer, work: Work): boolean {
  return work.type === "requests"
    ? peer.requests
    : peer.kinds.includes(work.kind);
}

/**
 * Returns the values from another start, so that the systems do not always follow each
 * other in the same order.
 */
export function rotated<T>(values: readonly T[], by: number): readonly T[] {
  const start = by % Math.max(1, values.length);
  return [...values.slice(start), ...values.slice(0, start)];
}

/** A system during the measurement. */
export class Contestant implements AsyncDisposable {
  readonly #peer: Peer;
  readonly #work: Work;
  readonly #processes = new AsyncDisposableStack();
  readonly #samples: Figures[] = [];
  #party: Party | null = null;
  #next = FIRST;
  #count = 0;
  #last: Figures = {};
  #failure: string | null = null;

  constructor(peer: Peer, work: Work) {
    this.#peer = peer;
    this.#work = work;
  }

  /** The last result, for a person. */
  get summary(): string {
    const rate = Math.round(this.#last.rate ?? NaN).toLocaleString("en");
    return `${this.#peer.name} ${this.#failure ?? `${rate}/s`}`;
  }

  /** CPU time of the publisher and of all subscribers since their start, in ms. */
  get cpu(): readonly [publisher: number, subscribers: number] {
    if (this.#party === null) return [0, 0];
    const { publisher, subscribers } = this.#party;
    return [
      cpuOf(publisher.pid),
      subscribers.reduce((sum, { pid }) => sum + cpuOf(pid), 0),
    ];
  }

  /**
   * Runs a step with a time limit. If it throws, the system has failed, and later steps are
   * skipped.
   */
  async attempt(step: () => Promise<void>): Promise<void> {
    if (this.#failure !== null) return;
    try {
      await inTime(step());
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      this.#failure = `failed: ${reason}`;
      await this[Symbol.asyncDispose]();
    }
  }

  /** Starts the processes of the system. */
  async start(): Promise<void> {
    const work = this.#work;
    this.#party = work.type === "requests"
      ? await this.#peer.start(this.#processes, 1, { pinned: work.pinned })
      : await this.#peer.start(this.#processes, work.subscribers);
  }

  /** Finds the number of messages that take one turn, unless `count` is set, and sends them. */
  async warmUp(
    { count, duration = 1_000 }: Pick<MeasureOptions, "count" | "duration">,
  ): Promise<void> {
    this.#count = count ?? await this.#probe(duration);
    this.#last = await this.#run();
    // The system is faster after the warm-up.
    this.#count = count ?? fitting(this.#last.rate ?? 1, duration);
  }

  /** Sends `count` messages as one turn. The default is the number of the last turn or the warm-up. */
  async takeTurn(count: number = this.#count): Promise<void> {
    this.#count = count;
    this.#last = await this.#run();
    this.#samples.push(this.#last);
  }

  /** Returns the result. */
  result(): Result {
    const result = {
      peer: this.#peer.name,
      count: this.#count,
      samples: this.#samples,
    };
    return this.#failure === null
      ? { ...result, medians: medians(this.#samples) }
      : { ...result, medians: {}, failure: this.#failure };
  }

  /** Ends the processes of the system. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#processes.disposeAsync();
  }

  async #probe(duration: number): Promise<number> {
    for (this.#count = PROBE;; this.#count *= 4) {
      const { rate = NaN } = await this.#run();
      if (4_000 * this.#count / rate >= duration) {
        return fitting(rate, duration);
      }
    }
  }

  async #run(): Promise<Figures> {
    const party = this.#party;
    if (party === null) throw new Error("The system has not started");
    const brokerCpu = party.broker && cpuOf(party.broker.pid);
    const count = this.#count;
    const figures = this.#work.type === "requests"
      ? await request(party, count, this.#work.inFlight)
      : await broadcast(party, this.#work.kind, this.#next, count);
    this.#next += count;
    return {
      ...figures,
      ...memory(party),
      ...party.broker && brokerCpu !== undefined && {
        brokerCpu: (cpuOf(party.broker.pid) - brokerCpu) / count * 1_000,
        brokerMemory: residentOf(party.broker.pid),
      },
    };
  }
}

/**
 * @throws {Error} If messages were lost, duplicated, out of order or changed.
 */
async function broadcast(
  { publisher, subscribers }: Party,
  kind: Kind,
  first: number,
  count: number,
): Promise<Figures> {
  const expected = { kind, first, count };
  await Promise.all(subscribers.map((one) => one.ask("expect", expected)));
  const published = await publisher.ask("publish", expected);
  const arrived = await Promise.all(
    subscribers.map((one) => one.ask("arrived")),
  );
  // Programs of earlier commits are also measured, and they return the sum of absolute
  // numbers.
  const sums = [count * (count - 1) / 2, count * (2 * first + count - 1) / 2];
  for (const one of arrived) {
    if (one.number("wrong") === 0 && sums.includes(one.number("sum"))) continue;
    throw new Error(
      `${
        one.number("wrong")
      } of ${count} messages were lost, duplicated, out of order or changed`,
    );
  }
  const end = Math.max(...arrived.map((one) => one.number("endedAt")));
  const subscriberCpu = median(arrived.map((one) => one.number("cpu")));
  return {
    rate: count / (end - published.number("startedAt")) * 1_000,
    publisherCpu: published.number("cpu") / count * 1_000,
    subscriberCpu: subscriberCpu / count * 1_000,
  };
}

/**
 * @throws {Error} If a reply differs from its request.
 */
async function request(
  { publisher, subscribers: [server] }: Party,
  count: number,
  inFlight: number,
): Promise<Figures> {
  const before = server ? cpuOf(server.pid) : NaN;
  const answer = await publisher.ask("request", { count, inFlight });
  const serverCpu = server ? cpuOf(server.pid) - before : NaN;
  const wrong = answer.number("wrong");
  if (wrong > 0) throw new Error(`${wrong} of ${count} replies were wrong`);
  const elapsed = answer.number("endedAt") - answer.number("startedAt");
  return {
    rate: count / elapsed * 1_000,
    publisherCpu: answer.number("cpu") / count * 1_000,
    subscriberCpu: serverCpu / count * 1_000,
    p50: answer.number("p50"),
    p99: answer.number("p99"),
  };
}

function memory({ publisher, subscribers }: Party): Figures {
  return {
    publisherMemory: residentOf(publisher.pid),
    subscriberMemory: median(subscribers.map(({ pid }) => residentOf(pid))),
  };
}

/** Rejects if a step takes longer than a minute. */
export async function inTime(step: Promise<void>): Promise<void> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(
    () => late.reject(new Error(`it took more than ${TIMEOUT / 1_000} s`)),
    TIMEOUT,
  );
  try {
    await Promise.race([step, late.promise]);
  } finally {
    clearTimeout(timer);
  }
}
