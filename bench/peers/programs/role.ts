/**
 * The common parts of all programs in this directory: they answer commands, create messages
 * and check those that arrive. Runs in Node and Deno.
 *
 * @module
 */

import { readFileSync } from "node:fs";
import process from "node:process";
import { Arrivals } from "../../events/arrivals.ts";
import {
  type Item,
  itemOf,
  kindOf,
  SIZES,
  stamp,
  template,
} from "../../events/payload.ts";
import type { Kind } from "../../events/peer.ts";
import { requests } from "../../events/requests.ts";
import { parseCpu } from "../../harness/processes.ts";
import { answer, type Command, now } from "../../harness/serve.ts";
import type { Named } from "../../harness/values.ts";

/** The functions of a publisher, which is also the client of requests. */
export interface Publisher<Message> {
  /** Creates a message from an object. */
  fromItem(item: Item): Message;
  /** Creates a message from bytes, and may keep them. */
  fromBytes(bytes: Uint8Array<ArrayBuffer>): Message;
  /**
   * Publishes a message to all subscribers of a kind.
   *
   * @returns A promise if the next message has to wait.
   */
  publish(kind: Kind, message: Message): Promise<unknown> | undefined;
  /** Resolves once all messages have left this process. */
  flush(): Promise<unknown>;
  /** Sends bytes to the server; resolves to the reply. Must not keep the bytes. */
  request(bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array>;
}

/** The functions of a subscriber. */
export interface Subscriber {
  /** Counts an object. */
  addItem(item: Item): void;
  /** Counts bytes, which must not be overwritten later. */
  addBytes(bytes: Uint8Array): void;
  /** Called once all expected messages have arrived, if the publisher waits for that. */
  onAll?: () => void;
}

/** The kinds of messages, which are also the names of the events. */
export const KINDS: readonly Kind[] = Object.keys(SIZES).map(kindOf);

/** Returns the commands of a publisher. */
export function publisherCommands<Message>(
  publisher: () => Publisher<Message>,
): Readonly<Record<string, Command>> {
  return {
    publish: async (args) => {
      const kind = kindOf(args.text("kind"));
      const [first, count] = [args.number("first"), args.number("count")];
      const cpu = cpuTime();
      const startedAt = now();
      await publishAll(publisher(), kind, first, first + count);
      return { startedAt, cpu: cpuTime() - cpu };
    },
    request: (args) =>
      requests({
        count: args.number("count"),
        inFlight: args.number("inFlight"),
        cpuTime,
        request: (bytes) => publisher().request(bytes),
      }),
  };
}

/** Creates a subscriber and its commands. */
export function subscribing(): {
  readonly subscriber: Subscriber;
  readonly commands: Readonly<Record<string, Command>>;
} {
  const arrivals = new Arrivals({ cpuTime });
  let all: Promise<Named> = Promise.resolve({});
  const subscriber: Subscriber = {
    addItem: (item) => arrivals.addObject(item),
    addBytes: (bytes) => arrivals.addBytes(bytes),
  };
  const commands: Readonly<Record<string, Command>> = {
    expect: (args) => {
      const kind = kindOf(args.text("kind"));
      arrivals.expect(kind, args.number("first"), args.number("count"));
      all = arrivals.arrived();
      all.then(() => subscriber.onAll?.());
      return {};
    },
    arrived: () => all,
  };
  return { subscriber, commands };
}

/** Answers commands until stdin ends, each a line of JSON; then ends the process. */
export async function serve(
  commands: Readonly<Record<string, Command>>,
): Promise<never> {
  process.stdin.setEncoding("utf8");
  let unread = "";
  for await (const part of process.stdin) {
    const lines = `${unread}${part}`.split("\n");
    unread = lines.pop() ?? "";
    for (const line of lines) {
      const reply = JSON.stringify(await answer(commands, line));
      process.stdout.write(`${reply}\n`);
    }
  }
  return process.exit();
}

/** Ends the process. Without the lost messages it would wait forever. */
export function fail(what: unknown): never {
  process.stderr.write(
    `${what instanceof Error ? what.stack ?? what.message : what}\n`,
  );
  return process.exit(1);
}

/** Returns the CPU time of this process in ms, in steps of 10 ms. */
export function cpuTime(): number {
  return parseCpu(readFileSync("/proc/self/stat", "utf8"));
}

async function publishAll<Message>(
  publisher: Publisher<Message>,
  kind: Kind,
  first: number,
  end: number,
): Promise<void> {
  const bytes = template(SIZES[kind]);
  for (let sequence = first; sequence < end; sequence++) {
    const message = kind === "object128"
      ? publisher.fromItem(itemOf(sequence))
      : publisher.fromBytes(stamp(bytes.slice(), sequence));
    const room = publisher.publish(kind, message);
    if (room !== undefined) await room;
  }
  await publisher.flush();
}
