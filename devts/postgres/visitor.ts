/** A database as a command uses it: to find the servers, and to reach them. It changes no schema, and sends no heartbeats. */
import type { Logger } from "@devts/node";
import {
  type BackendContext,
  isCommandId,
  type Relay,
} from "@devts/node/internal";
import { systemClock } from "@devts/routing/clock";
import { call, Database } from "./database.ts";
import { clusterOf } from "./feature_names.ts";
import { OwnPool } from "./pool.ts";
import { PostgresRelay } from "./relay/mod.ts";
import { relayAddress } from "./relay/transport.ts";
import { array, escaped, integer, string, tuple } from "./results.ts";
import { DEFAULT_SCHEMA, schemasSql, USABLE_SINCE } from "./schema.ts";
import { parseUrl } from "./url.ts";

/** A server with a recent heartbeat, or a command with an open inbox. */
export interface Server {
  readonly cluster: string;
  readonly id: string;
  readonly addresses: readonly string[];
}

const SERVERS = tuple(
  array(tuple(string, string, array(string))),
  array(tuple(string, string, string)),
  array(escaped),
);

/** One schema of devts. */
export class Visitor implements AsyncDisposable {
  readonly #database: Database;

  private constructor(database: Database) {
    this.#database = database;
  }

  /**
   * Connects to a schema, or to the only one of devts. Rejects with an error for people at the command line.
   *
   * @param logger Is told of later outages.
   */
  static async open(
    url: string,
    schema: string | undefined,
    logger: Logger,
  ): Promise<Visitor> {
    const pool = new OwnPool(parseUrl(url), 2);
    const context = {
      clock: systemClock(),
      logger,
      random: Math.random,
      wallClock: Date.now,
    };
    try {
      const versions = await new Database(pool, DEFAULT_SCHEMA, context)
        .read(schemasSql(), array(tuple(string, integer)));
      const name = chooseSchema(new Map(versions), schema, pool.title);
      return new Visitor(new Database(pool, name, context));
    } catch (error) {
      await pool.close();
      throw error;
    }
  }

  /** Names the database in messages. */
  get title(): string {
    return this.#database.title;
  }

  /** Resolves to the running servers and commands, and to the names of all clusters that have data or servers. */
  async list(): Promise<
    { servers: Server[]; commands: Server[]; clusters: string[] }
  > {
    const [rows, inboxes, features] = await this.#database.once({
      ...call("list_servers", {}, SERVERS),
      isUnstamped: true,
    });
    const servers = rows.map(([cluster, id, addresses]) => (
      { cluster, id, addresses }
    ));
    const commands = inboxes.filter(([, id]) => isCommandId(id))
      .map(([cluster, id, name]) => ({
        cluster,
        id,
        addresses: [relayAddress(name)],
      }));
    const running = servers.map(({ cluster }) => cluster);
    const clusters = new Set([...running, ...features.map(clusterOf)]);
    return { servers, commands, clusters: [...clusters].sort() };
  }

  /** Returns a relay through which a node reaches the servers. */
  relayOf(node: Pick<BackendContext, "clock" | "cluster" | "id">): Relay {
    return new PostgresRelay(this.#database, node, { isPreferred: true });
  }

  /** Closes the connections, once the relay is no longer used. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.#database.close();
  }
}

function chooseSchema(
  versions: ReadonlyMap<string, number>,
  given: string | undefined,
  title: string,
): string {
  const names = [...versions.keys()];
  const name = given ?? (names.length === 1 ? names[0] : undefined);
  const version = versions.get(name ?? "");
  if (name !== undefined && (version ?? 0) >= USABLE_SINCE) return name;
  const why = names.length === 0
    ? "no server of devts has used it. Check DATABASE_URL"
    : version === undefined
    ? `pass one of its schemas with --schema: ${names.join(", ")}`
    : "its schema is that of an earlier release. Use the command line of that release, or upgrade the servers";
  throw new Error(`Cannot find the cluster in ${title}: ${why}`);
}
