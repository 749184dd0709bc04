/**
 * The workloads of `bench/topics` and of the topics in `bench:apps`, which are the same for each system.
 *
 * @module
 */
import { median } from "../../report/figures.ts";
import { type Command, now } from "../../harness/serve.ts";
import type { Values } from "../../harness/values.ts";
import { serve } from "./role.ts";

/** A message of about 130 bytes. */
export interface Order {
  readonly n: number;
  readonly user: string;
  readonly item: string;
  readonly note: string;
}

/** A log with consumers. Each publish resolves once it is acknowledged. */
export interface Log {
  publish(order: Order, hasKey: boolean): Promise<unknown>;
  publishMany(orders: readonly Order[]): Promise<unknown>;
  /** Returns the number of stored messages. */
  size(): Promise<number>;
  /** Remembers the end, where each `consume` and `replay` begins. */
  mark(): Promise<void>;
  /** Passes `count` messages from the mark on to a handler, and acknowledges them. */
  consume(count: number, handle: (order: Order) => void): Promise<void>;
  /** Reads `count` messages from the mark on. */
  replay(count: number, handle: (order: Order) => void): Promise<void>;
}

const USERS = 1_000;
let published = 0;
let marked = 0;

export function nextOrder(): Order {
  const n = published++;
  // Random digits, so that no storage compresses them away.
  const note = `${Math.random()}${Math.random()}${Math.random()}`.padEnd(64);
  return { n, user: `user-${n % USERS}`, item: "green tea, 250 g", note };
}

/** Makes `count` calls, `callers` at a time. */
export async function repeat(
  args: Values,
  call: () => Promise<unknown>,
  size = 1,
): Promise<Record<string, never>> {
  let left = args.number("count") / size;
  await Promise.all(Array.from({ length: args.number("callers") }, async () => {
    while (left-- > 0) await call();
  }));
  return {};
}

/** Answers commands. `open` connects to the system. */
export function serveLog(
  open: (args: Values) => Promise<Log>,
  more: Readonly<Record<string, Command>> = {},
): Promise<never> {
  let log: Log;
  const receive = (verb: "consume" | "replay"): Command => async (args) => {
    const count = args.number("count");
    let sum = 0;
    await log[verb](count, ({ n }) => sum += n - marked);
    if (sum === count * (count - 1) / 2) return {};
    throw new Error(`${verb} has got other messages than were published`);
  };
  return serve({
    async open(args) {
      log = await open(args);
      return {};
    },
    keyless: (args) => repeat(args, () => log.publish(nextOrder(), false)),
    publish: (args) => repeat(args, () => log.publish(nextOrder(), true)),
    /** Publishes with a key if `keys` is 1, and returns the median time of a call in ms. */
    async time(args) {
      const times: number[] = [];
      await repeat(args, async () => {
        const start = now();
        await log.publish(nextOrder(), args.number("keys") === 1);
        times.push(now() - start);
      });
      return { median: median(times) };
    },
    written: () => ({ count: published }),
    stored: async () => ({ count: await log.size() }),
    batches(args) {
      const length = args.number("size");
      const publish = (): Promise<unknown> =>
        log.publishMany(Array.from({ length }, nextOrder));
      return repeat(args, publish, length);
    },
    async mark() {
      marked = published;
      await log.mark();
      return {};
    },
    consume: receive("consume"),
    replay: receive("replay"),
    ...more,
  });
}
