// deno-lint-ignore-file no-console -- writes for a person

/**
 * The commands of the command line that join a cluster: they create a node, wait until it knows
 * the members, do their work, and leave.
 */
import { explanationText, type Node, nodeReport } from "@devts/node";
import { map } from "@devts/node/state";
import {
  type Arguments,
  type Command,
  JOIN_OPTIONS,
  UsageError,
} from "./arguments.ts";
import { BACKUP_COMMANDS } from "./backup.ts";
import { runBench } from "./bench.ts";
import {
  joinCluster,
  type Session,
  type SessionCommand,
} from "./cluster_session.ts";
import { causeInCluster } from "./failure_cause.ts";
import { freezesOf } from "./freezes.ts";
import { readInput } from "./input.ts";
import { FIND_COMMAND } from "./find.ts";
import { JOB_COMMANDS } from "./jobs.ts";
import { readValue, writeMap } from "../admin/map_file.ts";
import { eventDataOf, parseJson } from "../admin/typed_data.ts";
import { OBJECT_COMMANDS } from "./objects.ts";
import { jsonOf, printJson, printTable, showProgress } from "./output.ts";
import { printEach } from "./print_each.ts";
import { remove } from "./remove.ts";
import { type ClusterView, inspectorOf } from "../inspect/cluster.ts";
import { servePage } from "../inspect/server.ts";
import { readPrivateText } from "../compose/key_files.ts";
import { FEATURE_COMMANDS } from "./stored_features.ts";
import { STUCK_COMMANDS } from "./stuck.ts";
import { TOPIC_COMMANDS } from "./topics.ts";
import { warnOfIgnored } from "./surplus_options.ts";
import { readData } from "./values.ts";
import { WORKFLOW_COMMANDS } from "./workflows.ts";

const COMMANDS: readonly SessionCommand[] = [
  {
    name: "members",
    args: "",
    isReadOnly: true,
    about: "lists the nodes",
    run: members,
  },
  {
    name: "topology",
    args: "",
    isReadOnly: true,
    about: "lists the connections and their problems",
    run: topology,
  },
  {
    name: "explain",
    args: "ID",
    isReadOnly: true,
    about: "says how messages reach a node, or why they do not",
    run: explain,
  },
  {
    name: "ping",
    args: "ID",
    options: ["count"],
    isReadOnly: true,
    about: "measures the time to a node and back, --count N times (4)",
    run: ping,
  },
  {
    name: "bench",
    args: "[ID …]",
    options: ["rate", "size", "seconds"],
    about:
      "measures round trips and events per second, with at most\n--rate N messages per second (1000) of --size N bytes (128),\nfor --seconds N (4)",
    run: bench,
  },
  {
    name: "objects",
    args: "",
    isReadOnly: true,
    about: "lists who owns objects, the calls that wait, and the largest keys",
    run: objects,
  },
  {
    name: "remove",
    args: "ID",
    about:
      "retires a storage server for good, running or not, and waits until\nevery key has its replicas again; pass the whole ID",
    run: remove,
  },
  FIND_COMMAND,
  ...OBJECT_COMMANDS,
  ...JOB_COMMANDS,
  ...TOPIC_COMMANDS,
  ...WORKFLOW_COMMANDS,
  ...STUCK_COMMANDS,
  ...FEATURE_COMMANDS,
  ...BACKUP_COMMANDS,
  {
    name: "emit",
    args: "NAME [DATA]",
    about: "sends an event; fails if no node handles it, which `tail` does not",
    run: emit,
  },
  {
    name: "request",
    args: "ID NAME [DATA]",
    about: "sends a request to a node, and prints the reply",
    run: request,
  },
  {
    name: "tail",
    args: "PATTERN",
    options: ["count"],
    isReadOnly: true,
    about:
      'prints events as they are sent, such as "order.>", until Ctrl-C\nor --count N events',
    run: tail,
  },
  {
    name: "state get",
    args: "NAME [KEY]",
    isReadOnly: true,
    about: "prints a replicated map, or one value",
    run: stateGet,
  },
  {
    name: "state set",
    args: "NAME KEY DATA",
    ignores: ["overwrite"],
    about: "sets a value of a replicated map",
    run: stateSet,
  },
  {
    name: "state export",
    args: "NAME",
    isReadOnly: true,
    about:
      'prints a replicated map as JSON from which "state import"\nrestores each value',
    run: stateExport,
  },
  {
    name: "state import",
    args: "NAME FILE",
    ignores: ["overwrite"],
    about:
      'sets the keys of a JSON object, as "state export" prints;\nwith - from the input',
    run: stateImport,
  },
  {
    name: "state watch",
    args: "NAME [KEY]",
    options: ["count"],
    isReadOnly: true,
    about:
      "prints changes of a replicated map until Ctrl-C\nor --count N changes",
    run: stateWatch,
  },
  {
    name: "page",
    args: "",
    options: ["port", "credential"],
    isReadOnly: true,
    about:
      "shows the dashboard until Ctrl-C, on --port N, at a secret address,\nor with the password in --credential FILE",
    run: page,
  },
  {
    name: "node",
    args: "",
    ignores: ["id"],
    isReadOnly: true,
    about:
      "relays for other nodes until Ctrl-C, at --listen ADDRESS;\n--join is optional",
    run: relay,
  },
];

/** The commands that join a cluster. */
export const CLUSTER_COMMANDS: ReadonlyMap<string, Command> = new Map(
  COMMANDS.map(inCluster),
);

function inCluster(
  { name, run: work, ...declared }: SessionCommand,
): [string, Command] {
  const run = async (options: Arguments): Promise<void> => {
    const timeout = options.number("timeout", 10_000);
    if (name === "node" && options.text("listen") === undefined) {
      throw new UsageError(
        "This command needs --listen ADDRESS, such as --listen 0.0.0.0:7946",
      );
    }
    if (options.text("grant") && !options.text("identity")) {
      warnOfIgnored("grant", "without --identity");
    }
    // `tail` prints the events of `emit`, too.
    await using joined = await joinCluster(options, name === "tail");
    const { node } = joined;
    await work({ ...options, node, timeout }).catch(async (error) => {
      const cause = error instanceof UsageError
        ? null
        : await causeInCluster(node);
      if (cause && error instanceof Error && !error.message.includes(cause)) {
        throw new Error(`${error.message}\n${cause}`);
      }
      throw error;
    });
  };
  const options = [...JOIN_OPTIONS, ...declared.options ?? []];
  return [name, { ...declared, options, run }];
}

// -- Commands --

async function members({ node, isJson }: Session): Promise<void> {
  const { nodes } = node.topology();
  const all = nodes.filter(({ state }) => state !== "self" && state !== "left")
    .map(({ id, state }) => {
      const { addresses = [], meta } = node.members.get(id) ?? {};
      return { id, state, addresses, meta };
    })
    .sort((a, b) => a.id < b.id ? -1 : 1);
  if (isJson) return printJson(all);
  printTable(
    ["id", "state", "addresses", "metadata"],
    all.map(({ id, state, addresses, meta }) => [
      ...[id, state, addresses.join(" ")],
      meta === undefined ? "" : jsonOf(meta),
    ]),
  );
  await Promise.resolve();
}

async function topology({ node, isJson }: Session): Promise<void> {
  // The nodes measure round trips from the first report on.
  const { read } = inspectorOf(node);
  await read();
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  const view = await read();
  const links = connectionsIn(view).filter(({ from, to }) =>
    from !== node.id && to !== node.id
  );
  const lost = view.nodes.flatMap(({ id, view }) =>
    (view?.lost ?? []).map(({ id: to, why }) => ({ from: id, to, why }))
  ).filter(({ from, to }) => from !== node.id && to !== node.id);
  if (links.length === 0) printUninspected("connections");
  if (isJson) return printJson({ links, lost });
  for (const { from, to, why } of lost) {
    console.log(`${from} has no connection to ${to}: ${why}`);
  }
  if (links.length === 0) return;
  printTable(
    ["from", "to", "state", "bytes queued", "round trip"],
    links.map(({ from, to, state, queued, roundTrip }) => [
      ...[from, to, state, String(queued)],
      roundTrip === null ? "" : `${roundTrip} ms`,
    ]),
  );
}

function printUninspected(what: string): void {
  console.error(
    `No node reports its ${what}: call \`inspect(node)\` of @devts/devts/inspect in their applications`,
  );
}

/** Returns each connection once, as the first of its ends reports it. */
function connectionsIn({ nodes, links }: ClusterView) {
  const pairs = new Map(
    links.toReversed().map((link) => {
      const [from, to, state, queued, roundTrip] = link;
      return [Math.min(from, to) * nodes.length + Math.max(from, to), {
        from: nodes[from]?.id ?? "",
        to: nodes[to]?.id ?? "",
        state,
        queued,
        roundTrip: roundTrip < 0 ? null : roundTrip,
      }];
    }),
  );
  return [...pairs.values()].reverse();
}

async function objects({ node, isJson }: Session): Promise<void> {
  const { nodes } = await inspectorOf(node).read();
  const all = nodes.flatMap(({ id, view }) =>
    (view?.objects ?? []).map(({ name, ...rest }) => ({
      name,
      node: id,
      ...rest,
    }))
  );
  if (all.length === 0) printUninspected("objects");
  if (isJson) return printJson(all);
  if (all.length === 0) return;
  printTable(
    ["name", "node", "partitions", "in memory", "waiting calls"],
    all.map(({ name, node, owned, objects, waiting }) => [
      ...[name, node, String(owned), String(objects), String(waiting)],
    ]),
  );
  for (const why of (await freezesOf(node)).values()) console.log(why);
  for (const { name, node, ownerless, blocked } of all) {
    if (ownerless > 0) {
      console.log(
        `${ownerless} partitions of ${name} have no owner that answers to ${node}: start the missing servers`,
      );
    }
    if (blocked > 0) {
      console.log(
        `${blocked} partitions of ${name} take no calls on ${node}: it does not reach a majority of their replicas`,
      );
    }
  }
  const largest = all.flatMap(({ name, node, largest }) =>
    largest.map(([key, size]) => ({ name, node, key, size }))
  ).sort((a, b) => b.size - a.size).slice(0, 10);
  if (largest.length === 0) return;
  console.log("");
  printTable(
    ["largest keys of", "key", "node", "bytes"],
    largest.map(({ name, key, node, size }) => [name, key, node, String(size)]),
  );
}

async function explain({ node, args, isJson }: Session): Promise<void> {
  const [text = ""] = args;
  const id = findNode(node, text) ?? text;
  const explanation = node.explain(id);
  const { nodes } = await inspectorOf(node).read();
  const others = nodes.flatMap((other) =>
    (other.view?.lost ?? []).filter((lost) => lost.id === id)
      .map(({ why }) => ({ node: other.id, why }))
  );
  if (isJson) return printJson({ ...explanation, others });
  console.log(explanationText(explanation));
  for (const { node: from, why } of others) {
    console.log(`${from} has no connection to it: ${why}`);
  }
}

async function ping(session: Session): Promise<void> {
  const { node, args, timeout, isJson } = session;
  const id = nodeOf(node, args[0]);
  const count = session.number("count", 4);
  for (let i = 0; i < count; i++) {
    // The node measures a link from the first report on, and then once a second.
    if (i > 0) await new Promise((resolve) => setTimeout(resolve, 1_000));
    const roundTrip = await roundTripTo(node, id, timeout);
    if (isJson) printJson({ id, roundTrip });
    else console.log(`${id}: ${roundTrip.toFixed(2)} ms`);
  }
}

async function roundTripTo(
  node: Node,
  id: string,
  timeout: number,
): Promise<number> {
  const end = performance.now() + timeout;
  while (performance.now() < end) {
    const link = nodeReport(node).links.find(({ to }) => to === id);
    if (link === undefined) {
      throw new Error(`Cannot ping: ${explanationText(node.explain(id))}`);
    }
    if (link.roundTrip !== null) return link.roundTrip;
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  throw new Error(`Cannot ping: node "${id}" does not answer`);
}

function bench(session: Session): Promise<void> {
  const { node, args } = session;
  return runBench(node, args.map((id) => nodeOf(node, id)), session);
}

async function emit({ node, args, isJson }: Session): Promise<void> {
  const [name = "", data] = args;
  const outcome = await node.emit(name, await readData(data, eventDataOf));
  if (outcome.nodes === 0) throw new Error(`No node handles "${name}"`);
  if (isJson) return printJson(outcome);
  console.log(`sent to ${outcome.nodes} node${outcome.nodes > 1 ? "s" : ""}`);
}

async function request({ node, args, timeout }: Session): Promise<void> {
  const [id, name = "", text] = args;
  const data = await readData(text, eventDataOf);
  const to = nodeOf(node, id);
  printJson(await node.request(to, name, data, { timeout }));
}

async function tail(session: Session): Promise<void> {
  const { node, args: [pattern = ""] } = session;
  await printEach(session, (print) => {
    node.observe(pattern, (data, { name, from }) => {
      const time = new Date().toISOString();
      const text = `${time} ${from} ${name} ${jsonOf(data) ?? ""}`;
      print({ time, from, name, data }, text);
    });
  });
}

async function stateGet(session: Session): Promise<void> {
  const { args: [name = "", key], isJson } = session;
  const entries = await mapOf(session);
  if (key !== undefined) {
    if (!entries.has(key)) throw new Error(`"${name}" has no key "${key}"`);
    return printJson(entries.get(key));
  }
  const all = [...entries.entries()];
  if (isJson) return printJson(Object.fromEntries(all));
  if (all.length === 0) return printEmpty(name);
  printTable(["key", "value"], all.map(([key, value]) => [key, jsonOf(value)]));
}

function printEmpty(name: string): void {
  console.error(`"${name}" is empty, or the name is misspelled`);
}

async function stateExport(session: Session): Promise<void> {
  const { args: [name = ""] } = session;
  const entries = await mapOf(session);
  if (entries.size === 0) printEmpty(name);
  console.log(writeMap(entries.entries()));
}

async function stateSet(session: Session): Promise<void> {
  const { node, timeout, args: [, key = "", value] } = session;
  const data = await readData(value, eventDataOf);
  await (await mapOf(session)).set(key, data);
  await node.drain({ timeout });
}

async function stateImport(session: Session): Promise<void> {
  const { node, timeout, args: [, file = ""] } = session;
  const given: unknown = parseJson(await readInput(file));
  if (typeof given !== "object" || given === null || Array.isArray(given)) {
    throw new TypeError(`Cannot import "${file}": it is not a JSON object`);
  }
  const entries = await mapOf(session);
  const all = Object.entries(given);
  for (const [at, [key, data]] of all.entries()) {
    await entries.set(key, readValue(data));
    showProgress("imports", (at + 1) / all.length);
  }
  await node.drain({ timeout });
  console.log(`set ${all.length} keys`);
}

async function stateWatch(session: Session): Promise<void> {
  const { args: [, key] } = session;
  const entries = await mapOf(session);
  await printEach(session, (print) => {
    entries.watch(({ key: changed, value }) => {
      if (key !== undefined && key !== changed) return;
      const text = `${changed} ${jsonOf(value) ?? "(deleted)"}`;
      print({ key: changed, value }, text);
    });
  });
}

/** Returns the replicated map that the first argument names, with the latest entries. */
async function mapOf({ node, timeout, args: [name = ""] }: Session) {
  const entries = node.use(name, map());
  await entries.sync({ timeout });
  return entries;
}

async function page({ node, number, text }: Session): Promise<void> {
  const file = text("credential");
  const credential = file === undefined
    ? undefined
    : await readPrivateText(file, "the credential");
  const server = await servePage(node, number("port", 0), credential?.trim());
  console.log(`The cluster is at ${server.url} until you press Ctrl-C.`);
  await node.closed;
  server[Symbol.dispose]();
}

async function relay({ node }: Session): Promise<void> {
  inspectorOf(node);
  await node.closed;
}

// -- Arguments and output --

/** Returns the member with this id, or the only one whose id begins with it. */
function findNode(node: Node, text: string): string | null {
  if (node.members.has(text)) return text;
  const ids = [...node.members.keys()].filter((id) => id.startsWith(text));
  return ids.length === 1 ? ids[0] ?? null : null;
}

function nodeOf(node: Node, text = ""): string {
  const id = findNode(node, text);
  if (id !== null) return id;
  throw new Error(
    `No node, or several, have an id that begins with "${text}". The nodes are:\n  ${
      [...node.members.keys()].sort().join("\n  ")
    }`,
  );
}
