/** Reads a topic or a log as a watch, at the pace of the application's loop. */
import { AFTER, LOG, TOPIC } from "./names.ts";
import type { LogReadOptions, ReadOptions } from "./types.ts";
import { fieldsOf } from "./values.ts";
import type { Watches } from "./watches.ts";

/** Number and length of unread messages at which the watch stops. It continues once the loop has read them. */
const MAX_UNREAD = 10_000;
const MAX_LENGTH = 2 ** 23;

/** Returns the messages of a topic. */
export function readTopic(
  watches: Watches,
  name: string,
  options: ReadOptions = {},
): AsyncIterableIterator<unknown> {
  return readerOf(watches, "topic", TOPIC + name, options);
}

/** Returns the entries of the log of an object. */
export function readLog(
  watches: Watches,
  name: string,
  key: string,
  options: LogReadOptions = {},
): AsyncIterableIterator<unknown> {
  const target = `${LOG}${encodeURIComponent(name)}/${key}`;
  return readerOf(watches, "log", target, options);
}

/** Leaving the loop ends the watch, also while it waits. */
function readerOf(
  watches: Watches,
  kind: "topic" | "log",
  name: string,
  { from, after, signal, status }: ReadOptions,
): AsyncIterableIterator<unknown> {
  if (from !== undefined && after !== undefined) {
    throw new TypeError(
      `Cannot read a ${kind}: pass \`from\` or \`after\`, not both`,
    );
  }
  let start = after !== undefined
    ? AFTER + after
    : from instanceof Date
    ? from.toISOString()
    : `${from ?? (kind === "log" ? "start" : "end")}`;
  let unread: unknown[] = [];
  let unreadLength = 0;
  let stop: (() => void) | null = null;
  let failure: unknown;
  let hasReturned = false;
  let wake = (): void => {};

  const pause = (): void => {
    stop?.();
    stop = null;
    wake();
  };
  const watch = (): () => void =>
    watches.add(name, start, {
      start() {},
      event() {},
      message(value, cursor, length) {
        start = AFTER + cursor;
        unread.push({ ...fieldsOf(value), cursor });
        unreadLength += length;
        if (unread.length >= MAX_UNREAD || unreadLength >= MAX_LENGTH) pause();
        else wake();
      },
      status(now, error) {
        if (now === "closed") failure = error;
        wake();
        status?.(now, error);
      },
    });

  async function* read(): AsyncGenerator<unknown> {
    signal?.addEventListener("abort", pause);
    try {
      while (!hasReturned) {
        signal?.throwIfAborted();
        const messages = unread;
        unread = [];
        unreadLength = 0;
        for (const message of messages) {
          signal?.throwIfAborted();
          yield message;
        }
        if (messages.length > 0) continue;
        if (failure) throw failure;
        stop ??= watch();
        await new Promise<void>((resolve) => wake = resolve);
      }
    } finally {
      signal?.removeEventListener("abort", pause);
      pause();
    }
  }

  const messages = read();
  return {
    next: () => messages.next(),
    return() {
      hasReturned = true;
      pause();
      return messages.return(undefined);
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
