// deno-lint-ignore-file no-console -- writes for a person

/** The commands `devts topics …`, which show topics and repair their consumers. */
import type { Scope } from "@devts/node";
import { printable, quoted } from "@devts/node/internal";
import { tryOutbox } from "../admin/outbox.ts";
import { ClusterTopics, type TopicView } from "../admin/topics.ts";
import { type CommandEvents, READ_WAIT } from "../topics/admin/commands.ts";
import type { Place } from "../topics/messages.ts";
import type { ConsumerStats, Message, TopicStats } from "../topics/types.ts";
import { hintFor } from "./arguments.ts";
import type { Session, SessionCommand } from "./cluster_session.ts";
import { checkAnswered } from "./failure_cause.ts";
import { freezesOf } from "./freezes.ts";
import {
  cell,
  oneLine,
  printJson,
  printTable,
  report,
  timeOf,
} from "./output.ts";
import { placeOf, PLACES, positionOf } from "./places.ts";
import { printEach } from "./print_each.ts";
import { plainOf, readData, textOf } from "./values.ts";

/** Number of earlier messages that `tail` prints first. */
const RECENT = 10;
const UNITS: Readonly<Record<string, number>> = {
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};
const NO_TOPIC =
  "No node reports a topic: check that the application uses topic(), and that this node is no guest";

/** A topic, and a node that has it. */
interface Target {
  readonly scope: Scope<CommandEvents>;
  readonly server: string;
  readonly topic: string;
  readonly options: { readonly timeout: number };
}

/** The commands for topics. */
export const TOPIC_COMMANDS: readonly SessionCommand[] = [
  {
    name: "topics list",
    args: "",
    isReadOnly: true,
    about: "lists the topics, and their consumers with lag and dead letters",
    run: list,
  },
  {
    name: "topics tail",
    args: "TOPIC [FROM]",
    options: ["count"],
    isReadOnly: true,
    about:
      `prints the last ${RECENT} messages and new ones, up to --count N; FROM is\n${PLACES}`,
    run: tail,
  },
  {
    name: "topics publish",
    args: "TOPIC DATA",
    options: ["key", "id"],
    about:
      "publishes a message, and prints its position; takes --key KEY, --id ID",
    run: publish,
  },
  {
    name: "topics seek",
    args: "TOPIC CONSUMER FROM",
    about: "moves a consumer, which then skips or repeats messages",
    run: seek,
  },
  {
    name: "topics failed",
    args: "TOPIC CONSUMER",
    options: ["count"],
    isReadOnly: true,
    about: "lists the oldest --count N dead letters (20) with their errors",
    run: failed,
  },
  {
    name: "topics retry",
    args: "TOPIC CONSUMER [POSITION]",
    about: "retries one dead letter, or all",
    run: (session) => change(session, "retry"),
  },
  {
    name: "topics discard",
    args: "TOPIC CONSUMER POSITION|all",
    about: "deletes one dead letter, or all",
    run: (session) => change(session, "discard"),
  },
  {
    name: "topics remove",
    args: "TOPIC CONSUMER",
    about: "deletes a consumer with its dead letters, and stops its workers",
    run: remove,
  },
];

/** Returns the topics of a cluster. */
function topicsOf({ node }: Session): ClusterTopics {
  return node.use("topics", (scope) => new ClusterTopics(scope));
}

async function list(session: Session): Promise<void> {
  await checkFreezes(session, (name) => name.endsWith("/topic"));
  const { timeout } = session;
  const topics = topicsOf(session);
  const all = await topics.read(
    timeout,
    tryOutbox(topics.service.scope, timeout),
  );
  if (all.length === 0) throw new Error(NO_TOPIC);
  for (const { outboxProblem } of all) {
    if (outboxProblem) console.error(`Warning: ${outboxProblem}`);
  }
  if (session.isJson) {
    printJson(all.map(({ name, stats }) => ({ topic: name, ...stats })));
  } else printTopics(all);
  checkAnswered("topic", all.filter((one) => one.hasServer && !one.stats));
}

function printTopics(all: readonly TopicView[]): void {
  printTable(
    ["topic", "start", "end", "size", "maxBytes", "maxAge"],
    all.map(({ name, hasServer, stats }) =>
      stats
        ? [
          ...[name, String(stats.start), String(stats.end)],
          ...[sizeOf(stats.bytes), sizeOf(stats.maxBytes), ageOf(stats.maxAge)],
        ]
        : [name, "", "", "", "", hasServer ? "no answer" : "no server"]
    ),
  );
  const rows = all.flatMap(({ name: topic, stats }) =>
    (stats?.consumers ?? []).map((one) => [
      ...[topic, one.name, String(one.position), String(one.lag)],
      ...[ageOf(one.oldestWait), sizeOf(one.bytes), String(one.retrying)],
      ...[String(one.failed), cell(one.error)],
    ])
  );
  if (rows.length === 0) return;
  console.log("");
  const heads = ["topic", "consumer", "position", "lag", "oldest", "needs"];
  printTable([...heads, "retrying", "dead letters", "error"], rows);
}

async function tail(session: Session): Promise<void> {
  const [, given] = session.args;
  const place = given === undefined ? null : readPlace(given);
  const target = await findTopic(session);
  const { scope, server, topic, options } = target;
  const { start, end } = await statsOf(target);
  const from = place ?? (end - start > RECENT ? end - RECENT : "start");
  checkReached(target, from, end);
  let after = await scope.request(server, "cursor", { topic, from }, options);
  const timeout = options.timeout + READ_WAIT;
  await printEach(session, async (print) => {
    for (let isWanted = true; isWanted;) {
      const page = await scope.request(server, "read", { topic, after }, {
        timeout,
      });
      for (const message of page) {
        const { position, time, key, data } = message;
        const fields = [
          position,
          new Date(time).toISOString(),
          oneLine(key) || "-",
        ];
        isWanted = print(
          exported(message),
          `${fields.join(" ")} ${textOf(data)}`,
        );
        after = message.cursor;
      }
    }
  });
}

async function publish(session: Session): Promise<void> {
  const data = await readData(session.args[1]);
  const [key, id] = [session.text("key"), session.text("id")];
  const given = { ...key && { key }, ...id && { id } };
  const { scope, server, topic, options } = await findTopic(session);
  const request = { topic, data, options: given };
  const position = await scope.request(server, "publish", request, options);
  if (position < 0) {
    console.error(
      "Warning: no worker runs, so the message waits in the outbox, and has no position yet",
    );
  }
  report(session, { position }, String(position));
}

async function seek(session: Session): Promise<void> {
  const to = readPlace(session.args[2] ?? "");
  const target = await findTopic(session);
  const { scope, server, topic, options } = target;
  const { name: consumer, position: before } = await findConsumer(
    session,
    target,
  );
  checkReached(target, to, (await statsOf(target)).end);
  // The workers move on at once, so the place is resolved first.
  const cursor = await scope.request(
    server,
    "cursor",
    { topic, from: to },
    options,
  );
  const position = parseInt(cursor);
  await scope.request(
    server,
    "seek",
    { topic, consumer, to: position },
    options,
  );
  report(
    session,
    { consumer, before, position },
    `Moved ${quoted(consumer)} from position ${before} to ${position}.`,
  );
}

async function failed(session: Session): Promise<void> {
  const count = session.number("count", 20);
  const target = await findTopic(session);
  const { scope, server, topic, options } = target;
  const { name: consumer, failed: total } = await findConsumer(session, target);
  const all = await scope.request(
    server,
    "failed",
    { topic, consumer, count },
    options,
  );
  if (all.length < total) {
    console.error(
      `These are the oldest ${all.length} of ${total} dead letters`,
    );
  }
  if (session.isJson) return printJson(all.map(exported));
  printTable(
    ["position", "time", "key", "attempts", "data", "error"],
    all.map(({ position, time, key, attempts, data, error }) => [
      ...[String(position), timeOf(time), cell(key), String(attempts)],
      ...[cell(textOf(data)), cell(error)],
    ]),
  );
}

async function change(
  session: Session,
  method: "retry" | "discard",
): Promise<void> {
  const given = positionOf(session.args[2] ?? "all");
  const only: [position?: number] = given === "all" ? [] : [given];
  const target = await findTopic(session);
  const { scope, server, topic, options } = target;
  const { name: consumer } = await findConsumer(session, target);
  const count = await scope.request(
    server,
    method,
    { topic, consumer, only },
    options,
  );
  if (count === 0 && given !== "all") {
    throw new Error(printable(
      `${
        quoted(consumer)
      } has no dead letter at position ${given}, or is retrying it`,
    ));
  }
  const done = method === "retry" ? "Retried" : "Discarded";
  report(
    session,
    { consumer, [done.toLowerCase()]: count },
    `${done} ${count} dead ${count === 1 ? "letter" : "letters"} of ${
      quoted(consumer)
    }.`,
  );
}

async function remove(session: Session): Promise<void> {
  const target = await findTopic(session);
  const { scope, server, topic, options } = target;
  const { name: consumer, position } = await findConsumer(session, target);
  await scope.request(server, "remove", { topic, consumer }, options);
  report(
    session,
    { consumer, position, removed: true },
    `Removed ${
      quoted(consumer)
    }, which was at position ${position}. A server that starts with its code creates it again.`,
  );
}

/** Returns the topic that the first argument names. */
async function findTopic(session: Session): Promise<Target> {
  const { timeout, args: [topic = ""] } = session;
  const topics = topicsOf(session);
  const servers = await topics.servers(timeout);
  const server = servers.get(topic);
  if (server === undefined) {
    throw servers.size > 0
      ? missing("topic", topic, [...servers.keys()])
      : new Error(NO_TOPIC);
  }
  await checkFreezes(session, (name) => name === `${topic}/topic`);
  return { scope: topics.service.scope, server, topic, options: { timeout } };
}

/** Returns the consumer that the second argument names. A misspelled name must not create one. */
async function findConsumer(
  { args: [, name = ""] }: Session,
  target: Target,
): Promise<ConsumerStats> {
  const { consumers } = await statsOf(target);
  const found = consumers.find((one) => one.name === name);
  if (found) return found;
  throw missing("consumer", name, consumers.map((one) => one.name));
}

function statsOf(
  { scope, server, topic, options }: Target,
): Promise<TopicStats> {
  return scope.request(server, "stats", { topic }, options);
}

async function checkFreezes(
  { node }: Session,
  isUsed: (feature: string) => boolean,
): Promise<void> {
  for (const [name, why] of await freezesOf(node)) {
    if (isUsed(name)) throw new Error(why);
  }
}

function missing(kind: string, name: string, known: readonly string[]): Error {
  const hint = hintFor(name, known) ||
    (known.length > 0
      ? `: the ${kind}s are ${known.toSorted().join(", ")}`
      : "");
  return new Error(printable(`There is no ${kind} ${quoted(name)}${hint}`));
}

function readPlace(text: string): Place {
  return placeOf(text, {
    now: Date.now(),
    isUtc: (time) => new Date(time).getTimezoneOffset() === 0,
    warn: (message) => console.error(`Warning: ${message}`),
  });
}

/** Refuses a position that the topic has not reached. The topic itself would suspect a restore. */
function checkReached({ topic }: Target, place: Place, end: number): void {
  if (typeof place !== "number" || place <= end) return;
  throw new Error(printable(
    `Cannot use position ${place}: ${
      quoted(topic)
    } ends at position ${end}. FROM is ${PLACES}`,
  ));
}

function exported<M extends Message<unknown>>(message: M): M {
  return { ...message, data: plainOf(message.data) };
}

function sizeOf(bytes: number): string {
  const step = Math.min(3, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const unit = ["B", "KiB", "MiB", "GiB"][step];
  return `${Number((bytes / 1_024 ** step).toFixed(1))} ${unit}`;
}

function ageOf(time: number): string {
  if (time === Infinity) return "forever";
  const [unit, length] = Object.entries(UNITS)
    .findLast(([, length]) => time >= 2 * length) ?? ["s", 1_000];
  return `${Math.floor(time / length)} ${unit === "m" ? "min" : unit}`;
}
