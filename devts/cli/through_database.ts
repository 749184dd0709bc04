// deno-lint-ignore-file no-console -- writes for a person

/** Joins a cluster through its PostgreSQL, which lists the servers and relays to them. */
import type { Logger, Node, Scope } from "@devts/node";
import { internalsOf, isCommandId, printable } from "@devts/node/internal";
import { pause } from "@devts/routing/clock";
import { type Server, Visitor } from "../postgres/visitor.ts";
import { type Arguments, hintFor, UsageError } from "./arguments.ts";

/** Time for which further servers are awaited after the first has answered, in ms. */
const STRAGGLERS = 3_000;
/** Interval at which a command that has lost all servers dials again, in ms. */
const REDIAL = 2_000;

/** Prints the start and the end of an outage. */
const LOGGER: Logger = {
  debug: () => {},
  info: (line) => console.error(line),
  warn: (line) => console.error(line),
  error: (line) => console.error(`Warning: ${line}`),
};

/** The database of a cluster that runs. */
export class ClusterDatabase implements AsyncDisposable {
  readonly cluster: string;
  readonly #visitor: Visitor;

  private constructor(visitor: Visitor, cluster: string) {
    this.#visitor = visitor;
    this.cluster = cluster;
  }

  /** Finds the cluster that the options name, or the only one. */
  static async open(
    url: string,
    { text }: Arguments,
  ): Promise<ClusterDatabase> {
    let visitor: Visitor | undefined;
    try {
      visitor = await Visitor.open(url, text("schema"), LOGGER);
      const cluster = await chooseCluster(visitor, text("cluster"));
      return new ClusterDatabase(visitor, cluster);
    } catch (error) {
      await visitor?.[Symbol.asyncDispose]();
      if (error instanceof UsageError) throw error;
      throw new Error(forCommands(error));
    }
  }

  /** Links a node to the servers. Rejects with the reason if none answers. */
  async enter(node: Node): Promise<void> {
    const scope = node.use("devts.database", (scope: Scope) => scope);
    await internalsOf(scope).node.addRelay(this.#visitor.relayOf(scope));
    const failures = await this.#dialAll(scope);
    if (!failures.values().some((failure) => failure === null)) {
      const [why = "its servers have stopped"] = failures.values();
      throw new Error(`Cannot join "${this.cluster}": ${why}`);
    }
    for (const [id, failure] of failures) {
      if (failure === null) continue;
      console.error(printable(`Warning: cannot reach node ${id}: ${failure}`));
    }
    this.#stayLinked(scope);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#visitor[Symbol.asyncDispose]();
  }

  /** Resolves to why each server does not answer, or to `null` for those that do. */
  async #dialAll(scope: Scope): Promise<Map<string, string | null>> {
    const listed = await this.#visitor.list();
    const isNew = ({ cluster, id }: Server): boolean =>
      cluster === this.cluster && id !== scope.id && !scope.members.has(id);
    const servers = listed.servers.filter(isNew);
    // `tail` prints the events of `emit`.
    const others = listed.commands.filter(isNew).map((one) => dial(scope, one));
    const failures = new Map<string, string | null>(
      servers.map(({ id }) => [id, "it does not answer"]),
    );
    const done = new AbortController();
    const first = Promise.withResolvers<void>();
    const dials = servers.map(async (server) => {
      const failure = await dial(scope, server);
      if (!done.signal.aborted) failures.set(server.id, failure);
      if (failure === null) first.resolve();
    });
    Promise.all(dials).finally(() => first.resolve());
    Promise.all([...dials, ...others]).finally(() => done.abort());
    await first.promise;
    await pause(scope.clock, STRAGGLERS, done.signal);
    done.abort();
    return failures;
  }

  /** Servers look for each other after an outage or a deploy, but not for commands. */
  async #stayLinked(scope: Scope): Promise<void> {
    const { clock, signal, members } = scope;
    for (;;) {
      await pause(clock, REDIAL, signal);
      if (signal.aborted) return;
      // The relay reports an outage.
      if (members.keys().every(isCommandId)) {
        await this.#dialAll(scope).catch(() => {});
      }
    }
  }
}

/** Returns the message of an error of the database, with advice for commands instead of servers. */
function forCommands(error: unknown): string {
  return (error instanceof Error ? error.message : String(error))
    .replace("this server", "this machine")
    .replace(
      "Install it: npm install pg",
      "Run the command in the folder of the application, or as: npx -p pg -p @devts/devts devts",
    );
}

/** Resolves to `null` once there is a link, and otherwise to the reason. */
async function dial(
  scope: Scope,
  { id, addresses }: Server,
): Promise<string | null> {
  let failure: string | null =
    "it has no address. If the cluster uses NATS, pass --join nats://HOST:4222";
  for (const address of addresses) {
    failure = await internalsOf(scope).node.dial(id, address);
    // Each address of a server with an inbox leads to that.
    if (failure === null || failure.includes('"pg-relay://')) break;
  }
  return failure?.replace(/^Cannot connect to "pg-relay:[^"]*": /, "") ?? null;
}

async function chooseCluster(
  visitor: Visitor,
  given: string | undefined,
): Promise<string> {
  const { servers, clusters } = await visitor.list();
  const names = printable(clusters.join(", "));
  if (given === undefined && clusters.length > 1) {
    throw new UsageError(
      `${visitor.title} has several clusters. Pass one with --cluster: ${names}`,
    );
  }
  const cluster = given ?? clusters[0];
  if (cluster !== undefined && servers.some((one) => one.cluster === cluster)) {
    return cluster;
  }
  if (given !== undefined && !clusters.includes(given) && names !== "") {
    const hint = hintFor(given, clusters) || `, only ${names}`;
    throw new UsageError(`${visitor.title} has no cluster "${given}"${hint}`);
  }
  throw new Error(
    `Cannot join${
      cluster === undefined ? "" : ` "${printable(cluster)}"`
    }: no server runs on ${visitor.title}. Commands need one: start it`,
  );
}
