/** Other ways to use a stream, based on `receive` and `send`. */

/** The methods used for reading. */
interface Source {
  receive(): Promise<unknown>;
  abort(reason?: unknown): void;
}

/** The methods used for writing. */
interface Sink {
  send(message: unknown): Promise<void>;
  close(): Promise<void>;
  abort(reason?: unknown): void;
}

/** Returns a web stream of the received messages. */
export function readableOf(source: Source): ReadableStream<unknown> {
  return new ReadableStream<unknown>(
    {
      pull: async (controller) => {
        const message = await source.receive();
        if (message === undefined) controller.close();
        else controller.enqueue(message);
      },
      cancel: (reason) => source.abort(reason),
    },
    { highWaterMark: 0 },
  );
}

/** Returns a web stream that sends messages. */
export function writableOf(sink: Sink): WritableStream<unknown> {
  return new WritableStream<unknown>({
    write: (message) => sink.send(message),
    close: () => sink.close(),
    abort: (reason) => sink.abort(reason),
  });
}

/** Returns an iterator over the received messages. */
export function iteratorOf(
  source: Pick<Source, "receive">,
): AsyncIterator<unknown> {
  return {
    next: async () => {
      const value = await source.receive();
      return value === undefined
        ? { done: true, value }
        : { done: false, value };
    },
  };
}
