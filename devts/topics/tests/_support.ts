/** What the tests of topics share. */
import { assertEquals, assertRejects } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { memoryStorage, type Storage } from "@devts/devts/storage";
import { Log } from "../../../node/tests/_support.ts";
import { define, mount } from "../../define/mod.ts";
import {
  type BatchOptions,
  type ConsumeOptions,
  type ConsumerStats,
  type ReadOptions,
  type Topic,
  TopicError,
  type TopicFailure,
  type TopicOptions,
} from "../mod.ts";

export const MINUTE = 60_000;
export const DAY = 86_400_000;
const PAD = "x".repeat(1_000);

/** A message that knows its position. */
export type Numbered = readonly [n: number, pad: string];

/** A node with a topic. */
export interface Started<T> extends AsyncDisposable {
  readonly node: Node;
  readonly log: Log;
  readonly events: Topic<T>;
  /** Mounts a consumer of the topic. */
  consume(
    name: string,
    handler: Parameters<typeof define.consumer<T>>[2],
    options?: ConsumeOptions,
  ): void;
  consumeBatches(
    name: string,
    handler: Parameters<typeof define.batchConsumer<T>>[2],
    options?: BatchOptions,
  ): void;
}

export async function started<T>(
  options: TopicOptions<T> = {},
  storage: Storage = memoryStorage(),
): Promise<Started<T>> {
  const log = new Log();
  const node = createNode({ cluster: "test", id: "a", storage, logger: log });
  const topic = define.topic("events", options);
  const { events } = mount(node, { events: topic });
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return {
    node,
    log,
    events,
    consume(name, ...rest) {
      mount(node, { [name]: define.consumer(name, () => topic, ...rest) });
    },
    consumeBatches(name, ...rest) {
      mount(node, { [name]: define.batchConsumer(name, () => topic, ...rest) });
    },
    [Symbol.asyncDispose]: () => node.close(),
  };
}

export function range(from: number, end: number): number[] {
  return Array.from({ length: end - from }, (_, i) => from + i);
}

/** Publishes messages of 1 KB with seven keys, and with their numbers as ids. */
export async function fill(
  to: Topic<Numbered>,
  from: number,
  end: number,
  batchSize = 100,
): Promise<void> {
  for (let first = from; first < end; first += batchSize) {
    const numbers = range(first, Math.min(end, first + batchSize));
    await to.publishMany(
      numbers.map((n) => ({ data: [n, PAD], key: `k${n % 7}`, id: `${n}` })),
    );
  }
}

/** Reads to the end, and checks that each message is at its position. */
export async function numbersOf(
  of: Topic<Numbered>,
  options: ReadOptions = {},
): Promise<number[]> {
  const all: number[] = [];
  for await (const one of of.read({ ...options, follow: false })) {
    assertEquals(one.data[0], one.position);
    all.push(one.position);
  }
  return all;
}

/** Returns the state of the first consumer. */
export async function consumerOf(
  of: Pick<Topic<unknown>, "stats">,
): Promise<ConsumerStats> {
  const { consumers: [first] } = await of.stats();
  if (first) return first;
  throw new Error("The topic has no consumer");
}

export async function assertRefuses(
  reason: TopicFailure,
  call: Promise<unknown>,
): Promise<void> {
  const error = await assertRejects(() => call, TopicError);
  assertEquals(error.reason, reason, error.message);
}

export function repeated(key: string, count: number): string[] {
  return range(0, count).map(() => key);
}

/** A handler that hangs. */
export function never(): Promise<never> {
  return new Promise(() => {});
}
