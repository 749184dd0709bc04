/** One reader of the log of an object in one request. It passes on each entry once and in order. */
import { propertiesOf, type Slots } from "@devts/node/internal";
import type { LogReadOptions } from "@devts/node/objects";
import type { LogReader } from "@devts/node/objects/internal";
import { AFTER } from "../../client/names.ts";
import { Refusal } from "../errors.ts";
import { shuttingDown } from "../http.ts";
import { readerTexts } from "./texts.ts";
import { pause } from "./time_slice.ts";
import type { TopicReceiver } from "./topic_follower.ts";

/** Maximum number of readers that fetch their first page at the same time. */
export const MAX_OPENING = 64;
/** Time after which such a reader no longer counts, so that keys without an owner do not hold up the others, in ms. */
const OPENING = 500;

/** Where a reader begins. */
export type LogStart = Pick<LogReadOptions, "from" | "after">;

/** @throws {Refusal} If a text names no place in a log. */
export function logStartOf(text: string): LogStart {
  if (text === "start" || text === "end") return { from: text };
  if (text.startsWith(AFTER)) return { after: text.slice(AFTER.length) };
  if (/^\d{1,15}$/.test(text)) return { from: Number(text) };
  throw new Refusal(400, "from must be start, end or a position");
}

/** Follows a log for a user. It never calls its receiver from the constructor. */
export class LogFollower {
  readonly #read: (options: LogReadOptions) => LogReader<unknown>;
  readonly #opening: Slots;
  readonly #receiver: Omit<TopicReceiver, "skipped">;
  readonly #abort = new AbortController();
  #reader: LogReader<unknown> | null = null;

  constructor(
    read: (options: LogReadOptions) => LogReader<unknown>,
    opening: Slots,
    start: LogStart,
    receiver: Omit<TopicReceiver, "skipped">,
  ) {
    this.#read = read;
    this.#opening = opening;
    this.#receiver = receiver;
    this.#run(start).catch((error) => {
      if (!this.#abort.signal.aborted) receiver.failed(refusalOf(error));
    });
  }

  stop(): void {
    this.#abort.abort();
    this.#reader?.return();
  }

  async #run(start: LogStart): Promise<void> {
    let [reader, after] = await this.#open(start);
    this.#abort.signal.throwIfAborted();
    this.#receiver.begin(after);
    for (;;) {
      const { done, value } = await reader.next();
      const busy = pause();
      if (busy) await busy;
      this.#abort.signal.throwIfAborted();
      if (done) throw shuttingDown();
      const texts = readerTexts({ position: value.position, data: value.data });
      let full = this.#receiver.room(texts.typed.length);
      if (!full) {
        this.#receiver.message(texts, after = value.cursor);
        continue;
      }
      // A reader that waits for room must hold no page.
      reader.return();
      for (; full; full = this.#receiver.room(Infinity)) {
        await full;
        this.#abort.signal.throwIfAborted();
      }
      [reader] = await this.#open({ after });
    }
  }

  /** Resolves to a reader that has its first page, and the cursor before that. */
  async #open(start: LogStart): Promise<[LogReader<unknown>, string]> {
    const { signal } = this.#abort;
    let reader: LogReader<unknown>;
    try {
      reader = this.#reader = this.#read(start);
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
      throw new Refusal(
        400,
        "The cursor is malformed: send the id of an event unchanged",
      );
    }
    const opened = Promise.withResolvers<string | null>();
    this.#opening.run(() =>
      new Promise<void>((release) => {
        const timer = setTimeout(release, OPENING);
        reader.origin().then(opened.resolve, opened.reject).then(() => {
          clearTimeout(timer);
          release();
        });
      }), signal).catch(opened.reject);
    const origin = await opened.promise;
    if (origin === null) throw shuttingDown();
    return [reader, origin];
  }
}

/** Returns the refusal for a place that the log does not have, and other errors unchanged. */
function refusalOf(error: unknown): unknown {
  const { name, reason } = propertiesOf(error);
  if (name !== "LogError") return error;
  const why = reason === "trimmed"
    ? "Entries after this place were deleted"
    : "The log has no such place, as after a deletion or a restore";
  return new Refusal(410, `${why}: read it again from the start`, `${reason}`);
}
