/** The routes for watches, and for readers of topics and logs: reads what a client asks for, and picks the form in which it is answered. */
import { watchSourceOf } from "@devts/node/objects/internal";
import { AFTER, LOG, TOPIC } from "../client/names.ts";
import { type Caller, digestOf } from "./access.ts";
import { parseBody } from "./body.ts";
import { cursorOf } from "./watches/cursors.ts";
import { type Problem, Refusal } from "./errors.ts";
import { FEED_HEADERS } from "./watches/event_feed.ts";
import {
  eventSourceEnd,
  eventSourceFormat,
  plainFormat,
  topicEnd,
  topicFormat,
  typedFormat,
} from "./watches/formats.ts";
import { type Answer, type Incoming, shuttingDown } from "./http.ts";
import type { Target } from "./input.ts";
import type { Shared } from "./shared.ts";
import {
  MAX_WAIT,
  type Mode,
  type Wanted,
  WatchStream,
} from "./watches/watch_stream.ts";
import { wholeUser } from "./users.ts";

export const MODES: readonly Mode[] = ["stream", "poll", "check"];
/** Maximum length of the id of a client, in characters. */
export const MAX_CLIENT = 64;
/** Time for which the answer to a GET waits for the state, so that a refusal can be its status, in ms. */
const FIRST_STATE = 1_000;
/** Time for which a request without `client` waits for the end of the one that it replaces, in ms. */
const OVERLAP = 1_000;
/** Room in the body for each cursor, in bytes, and for all. */
const CURSOR = 256;
const MAX_CURSORS = 2 ** 22;

/** Returns true if a request is for watches. */
export function isWatch({ segments }: Target, verb: string): boolean {
  const [kind, , key, method] = segments;
  return kind === "watch" || kind === "topics" && key === "events" ||
    kind === "objects" &&
      (method === "events" || method === "log" && verb === "GET");
}

/** Answers `GET /objects/NAME/KEY/events`. */
export async function watchOne(
  shared: Shared,
  incoming: Incoming,
  caller: Caller,
  name: string,
  key: string,
): Promise<Answer> {
  checkAge(shared, incoming);
  const format = isEventSource(incoming)
    ? eventSourceFormat()
    : plainFormat(false);
  const stream = new WatchStream(shared, incoming, caller, {
    format,
    mode: "stream",
    ...!format.resumes && { reader: digestOf(caller, name, key) },
  });
  stream.add(0, {
    name,
    key,
    cursor: cursorOf(incoming.header("last-event-id")),
  });
  return await opened(stream);
}

/** Answers `GET /topics/NAME/events`. */
export async function readTopic(
  shared: Shared,
  incoming: Incoming,
  caller: Caller,
  name: string,
  query: string,
): Promise<Answer> {
  checkAge(shared, incoming);
  if (shared.readers.get(name)?.isClosed) throw shuttingDown();
  const key = placeIn(incoming, query) ?? "end";
  const options = { format: topicFormat(), mode: "stream" } as const;
  const stream = new WatchStream(shared, incoming, caller, options);
  stream.add(0, { name, key, cursor: null, isTopic: true });
  return await opened(stream);
}

/** Answers `GET /objects/NAME/KEY/log`. */
export async function readLog(
  shared: Shared,
  incoming: Incoming,
  caller: Caller,
  name: string,
  logOf: string,
  query: string,
): Promise<Answer> {
  checkAge(shared, incoming);
  const key = placeIn(incoming, query) ?? "start";
  const options = { format: topicFormat(), mode: "stream" } as const;
  const stream = new WatchStream(shared, incoming, caller, options);
  stream.add(0, { name, key, cursor: null, logOf });
  return await opened(stream);
}

/** Returns where a reader begins, if its request says so. */
function placeIn(incoming: Incoming, query: string): string | null {
  const parameters = new URLSearchParams(query);
  // An `EventSource` repeats its URL, and cannot set the header of its first request.
  const after = incoming.header("last-event-id") || parameters.get("after");
  return after ? AFTER + after : parameters.get("from");
}

/** Returns a watch whose name may be that of a topic or a log. */
function readerIn({ definition }: Shared, wanted: Wanted): Wanted {
  const { name } = wanted;
  if (!name.startsWith(TOPIC) || definition.objects.has(name)) return wanted;
  const topic = name.slice(TOPIC.length);
  if (name.startsWith(LOG) && !definition.topics.has(topic)) {
    for (const objects of definition.objects.keys()) {
      const start = `${LOG}${encodeURIComponent(objects)}/`;
      if (!name.startsWith(start)) continue;
      return { ...wanted, name: objects, logOf: name.slice(start.length) };
    }
  }
  return { ...wanted, name: topic, isTopic: true };
}

/** Returns the answer of a stream with one watch, or throws its refusal. */
async function opened(stream: WatchStream): Promise<Answer> {
  const refusal = await stream.outcome(FIRST_STATE);
  if (refusal) throw refusal.error;
  return stream.open();
}

/** Answers `POST /watch`. */
export async function watchAll(
  shared: Shared,
  incoming: Incoming,
  caller: Caller,
  query: string,
): Promise<Answer> {
  const { limits: { body, watchesPerUser, recheck }, lease } =
    shared.definition;
  const parameters = new URLSearchParams(query);
  const client = parameters.get("client");
  const mode = MODES.find((one) =>
    one === (parameters.get("mode") ?? "stream")
  );
  if (!mode || client === "" || (client?.length ?? 0) > MAX_CLIENT) {
    throw new Refusal(
      400,
      `mode must be one of ${
        MODES.join(", ")
      }, and client have 1 to ${MAX_CLIENT} characters`,
    );
  }
  const room = client === null
    ? 0
    : Math.min(MAX_CURSORS, CURSOR * watchesPerUser);
  const all = wantedIn(
    parseBody(await incoming.body(body + room)),
    client !== null,
  ).map((wanted) => client === null ? wanted : readerIn(shared, wanted));
  const tooMany = (): Refusal =>
    new Refusal(
      400,
      `A connection can have ${watchesPerUser} watches: end some`,
      "too_many_watches",
    );
  // With a few too many, the others go on.
  if (all.length > 2 * watchesPerUser) throw tooMany();
  const isClosed = ({ name, isTopic }: Wanted): boolean => {
    if (isTopic) return shared.readers.get(name)?.isClosed === true;
    const route = shared.definition.objects.get(name);
    return route !== undefined && (route.watch ?? route.read) !== undefined &&
      watchSourceOf(route.objects)?.signal.aborted === true;
  };
  if (all.length > 0 && all.every(isClosed)) throw shuttingDown();
  if (client === null) {
    await roomFor(shared, caller, Math.min(all.length, watchesPerUser));
  }
  checkAge(shared, incoming);
  const user = digestOf(caller, "tabs");
  // What a reader gets depends on all of its user, such as a tenant that each tab chooses.
  const tabs = all.some(({ isTopic }) => isTopic)
    ? digestOf(caller, wholeUser(caller))
    : user;
  const watches = Math.min(watchesPerUser, Number.MAX_SAFE_INTEGER);
  const stream = new WatchStream(
    shared,
    incoming,
    caller,
    client === null
      ? { format: plainFormat(true), mode, reader: digestOf(caller, all) }
      : {
        format: typedFormat({
          user: tabs,
          duration: lease,
          limit: recheck,
          watches,
        }),
        mode,
        id: `${user} ${client}`,
      },
  );
  for (const [index, wanted] of all.entries()) {
    if (index < watchesPerUser) stream.add(index, wanted);
    else stream.refuse(index, tooMany());
  }
  return stream.open();
}

/**
 * Returns the answer that keeps an `EventSource` alive through a problem, as it gives up at any status but 200.
 * Returns `null` for other clients, and if an `EventSource` should give up. Its renewal learns the cause of that first.
 */
export function failedWatchAnswer(
  incoming: Incoming,
  { segments: [kind, , , method] }: Target,
  problem: Problem,
): Answer | null {
  if (incoming.method !== "GET" || !isEventSource(incoming)) return null;
  const isReader = kind === "topics" || method === "log";
  const isFinal = problem.status < 500 && problem.status !== 408 &&
    problem.status !== 429;
  // An `EventSource` shows no status. Its page would take a lost place for an outage, and try it forever.
  const learnsCause = isReader
    ? problem.status === 410 && acceptsEvents(incoming)
    : Boolean(incoming.header("last-event-id"));
  if (isFinal && !learnsCause) return null;
  const body = isReader ? topicEnd(problem) : eventSourceEnd(problem, !isFinal);
  return { status: 200, headers: FEED_HEADERS, body };
}

function isEventSource(incoming: Incoming): boolean {
  return acceptsEvents(incoming) || incoming.header("last-event-id") !== null;
}

function acceptsEvents(incoming: Incoming): boolean {
  return incoming.header("accept")?.includes("text/event-stream") ?? false;
}

/** @throws {Refusal} If the request is older than both the lease and `MAX_WAIT`, so its rights may have changed. */
function checkAge(
  { definition: { lease } }: Shared,
  { arrivedAt }: Incoming,
): void {
  if (performance.now() - arrivedAt < Math.max(lease, MAX_WAIT)) return;
  throw new Refusal(
    503,
    "Your rights could not be checked in time: connect again",
  );
}

/** A request without `client` cannot name the one that it replaces, whose end may arrive a little later. */
async function roomFor(
  { quotas }: Shared,
  caller: Caller,
  count: number,
): Promise<void> {
  const end = performance.now() + OVERLAP;
  while (quotas.watchesLeft(caller) < count && performance.now() < end) {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

function wantedIn(body: unknown, hasCursors: boolean): Wanted[] {
  const isWanted = (
    value: unknown,
  ): value is readonly [string, string, string?] =>
    Array.isArray(value) &&
    (value.length === 2 || hasCursors && value.length === 3) &&
    value.every((part) => typeof part === "string");
  if (!Array.isArray(body) || !body.every(isWanted)) {
    throw new Refusal(400, "The body must be an array of [name, key]");
  }
  return body.map(([name, key, cursor]) => ({
    name,
    key,
    cursor: cursorOf(cursor),
  }));
}
