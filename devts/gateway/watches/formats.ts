/** The forms in which the kinds of clients get the messages of their watches. */
import type { Problem } from "../errors.ts";

/** The text of messages, in pieces. A state or an event is a piece by itself, so that all its readers share one copy. */
export type Pieces = readonly string[];

/** Writes messages as server-sent events. `index` is the place of a watch in its request, and all data is JSON. */
export interface Format {
  /** `true` if values have tags. */
  readonly isTyped: boolean;
  /** `true` if the client continues at its cursor when an answer ends. */
  readonly resumes: boolean;
  /** The first and the last message of an answer. */
  readonly first: string;
  readonly last: string;
  /** `state` is `null` if the client's own is still valid. */
  begin(index: number, state: string | null, ticket: string): Pieces;
  /** Only the message of a topic has a `cursor`. Other events are counted. */
  event(index: number, event: string, cursor?: string): Pieces;
  end(index: number, problem: Problem): string;
}

/** Time after which an `EventSource` connects again: at the end of a lease, and after an error, in ms. */
const RENEW = 100;
const RETRY = 2_000;

/** Returns a message whose data is a piece by itself. */
function shared(name: string, data: string, more = ""): Pieces {
  return [`event: ${name}\ndata: `, data, `\n${more}\n`];
}

/** Returns a message that only one reader gets. */
function message(name: string, data: string, more = ""): string {
  return shared(name, data, more).join("");
}

/** Returns a message with a list of an index, the data, and perhaps a place. */
function indexed(
  name: string,
  index: number,
  data: string,
  place?: string,
): Pieces {
  const rest = place === undefined ? "" : `,"${place}"`;
  return [`event: ${name}\ndata: [${index},`, data, `${rest}]\n\n`];
}

/** Returns the form without cursors: for one watch, or with indexes for several. */
export function plainFormat(isIndexed: boolean): Format {
  const write = (name: string, index: number, data: string): Pieces =>
    isIndexed ? indexed(name, index, data) : shared(name, data);
  return {
    isTyped: false,
    resumes: false,
    first: "",
    last: "",
    begin: (index, state) => write("start", index, state ?? "null"),
    event: (index, event) => write("event", index, event),
    end: (index, problem) =>
      write("end", index, JSON.stringify(problem)).join(""),
  };
}

/** Returns the form for an `EventSource`, which sends the last `id` back. */
export function eventSourceFormat(): Format {
  let ticket = "";
  let count = 0;
  const id = (): string => `id: ${ticket}.${count}\n`;
  return {
    isTyped: false,
    resumes: true,
    first: `retry: ${RENEW}\n\n`,
    last: "",
    begin(_, state, next): Pieces {
      ticket = next;
      count = 0;
      return shared(
        state === null ? "resume" : "start",
        state ?? "null",
        id(),
      );
    },
    event(_, event): Pieces {
      count++;
      return shared("event", event, id());
    },
    end: (_, problem) => eventSourceEnd(problem, false),
  };
}

/** Returns the form for one reader of a topic. */
export function topicFormat(): Format {
  return {
    ...eventSourceFormat(),
    begin: (_, __, cursor) => shared("resume", "null", `id: ${cursor}\n`),
    event: (_, event, cursor) => shared("event", event, `id: ${cursor}\n`),
    end: (_, problem) => topicEnd(problem),
  };
}

/**
 * Returns the message that reports a problem to the reader of a topic. Without an id, an `EventSource` would begin
 * again, and miss messages. So if its place is gone, it gets an id that is no cursor, and gives up at the refusal.
 */
export function topicEnd(problem: Problem): string {
  const id = problem.status === 410 ? "id: gone\n" : "";
  return message("end", JSON.stringify(problem), `${id}retry: ${RETRY}\n`);
}

/** Returns the message that reports a problem to an `EventSource`. Without its cursor, it gets the state next time. */
export function eventSourceEnd(problem: Problem, keepsCursor: boolean): string {
  return message(
    "end",
    JSON.stringify(problem),
    `${keepsCursor ? "" : "id\n"}retry: ${RETRY}\n`,
  );
}

/** Returns the form for the typed client, which counts events by itself. `lease` is the data of `open`. */
export function typedFormat(lease: object): Format {
  return {
    ...plainFormat(true),
    isTyped: true,
    resumes: true,
    first: message("open", JSON.stringify(lease)),
    last: message("renew", "null"),
    begin: (index, state, ticket) =>
      indexed(
        state === null ? "resume" : "start",
        index,
        state ?? "null",
        ticket,
      ),
    event: (index, event, cursor) => indexed("event", index, event, cursor),
  };
}
