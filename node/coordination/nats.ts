/**
 * Registers in a stream of NATS JetStream, for {@linkcode coordination}: locks, leaders and values
 * for clusters that run NATS already, or that need more keys than voters can hold.
 *
 * ```ts ignore check
 * import { createNode } from "@devts/devts";
 * import { coordination } from "@devts/devts/coordination";
 * import { natsRegisters } from "@devts/devts/coordination/nats";
 *
 * await using node = createNode({ cluster: "shop" });
 * const registers = natsRegisters({ servers: "nats://10.0.0.7:4222", stream: "shop" });
 * const one = node.use("one", coordination({ registers }));
 * await using lock = await one.lock("order/7");
 * ```
 *
 * @module
 */
import {
  DiscardPolicy,
  jetstream,
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  jetstreamManager,
  StorageType,
  type StreamConfig,
} from "@nats-io/jetstream";
import {
  connectToNats,
  type NatsConnectionOptions,
  type NatsServers,
  parseServers,
} from "@devts/routing/nats";
import { backoff } from "@devts/routing/internal";
import { CoordinationError, type CoordinationFailure } from "./errors.ts";
import type { RegistersContext, RegistersFactory } from "./registers.ts";
import {
  ServerFullError,
  SlotRegisters,
  type SlotStore,
  type StoredSlot,
} from "./slots.ts";

/** Options of {@linkcode natsRegisters}. */
export interface NatsRegistersOptions {
  /**
   * URL of a NATS server, or URLs of some servers of a NATS cluster, as for `natsRouter()`:
   * `nats://10.0.0.7:4222`. Credentials may stand in front of the host, percent-encoded.
   */
  readonly servers: string | readonly string[];
  /**
   * Name of the stream: 1 to 64 letters, digits, `-` and `_`. Nodes with the same stream agree with
   * each other. The first one creates it.
   */
  readonly stream: string;
  /**
   * Number of servers that keep a replica of a new stream: 1, 3 or 5. A majority must be up. More
   * than one replica needs `nats-server` 2.11.
   *
   * @default {3 in a cluster of servers; 1 if the server is alone}
   */
  readonly replicas?: number;
  /**
   * Credentials, TLS and timeout of the connection. Credentials replace those of the URLs.
   *
   * @default {the credentials of the URLs; TLS if the server or a URL asks for it}
   */
  readonly connection?: NatsConnectionOptions;
}

/** Time that the server has for an answer, in ms. */
const REQUEST_TIMEOUT = 1_000;
/**
 * Interval at which a request is sent again until there is an answer, in ms. Nobody answers those that
 * arrive while the servers elect a leader.
 */
const RESEND_INTERVAL = 200;
/**
 * Time without a successful change after which a node tries another server, in ms. It doubles with
 * each server, up to 8 s.
 */
const SWITCH_AFTER = 2_000;

/**
 * First version whose replicated streams let only one of two changes pass that exclude each other
 * (nats-server#4320, #6194).
 */
const REPLICAS_SINCE = [2, 11] as const;

/** Codes of errors of JetStream. */
const NO_STREAM = 10_059;
/** No majority of the servers answers. */
const NO_MAJORITY = 10_008;
const NAME_IN_USE = 10_058;
const WRONG_REVISION = 10_071;
/** The replicas have not decided on another change of the same subject yet. */
const UNDECIDED = 10_164;
const FULL: readonly number[] = [
  10_002, // limits of the account
  10_054, // length of a message
];
/** The server has no room. It lets another one lead the stream. */
const SERVER_FULL: readonly number[] = [
  10_023, // resources
  10_047, // storage
];
/** The server that leads the stream did not store the change. */
const NOT_STORED = 10_077;
/** Beginning of the message of `NOT_STORED` if the limits of the stream forbid the change. */
const STREAM_FULL = /^(?:maximum |message too large)/;

/**
 * Makes registers in a stream of JetStream. Pass the result to {@linkcode coordination}. The node
 * connects by itself, and closes the connection.
 *
 * Run the servers with `sync_interval: always`. By default they acknowledge changes up to two minutes
 * before these are on the disk, and a power failure can give a lock to two nodes.
 *
 * @throws {TypeError} If a URL or the name of the stream is malformed.
 * @throws {RangeError} If `replicas` is out of its range.
 */
export function natsRegisters(options: NatsRegistersOptions): RegistersFactory {
  const { servers, stream, replicas } = options;
  const parsed = parseServers(
    typeof servers === "string" ? [servers] : servers,
  );
  if (!/^[\w-]{1,64}$/.test(stream)) {
    throw new TypeError(
      `Cannot use the stream "${stream}": its name must have 1 to 64 letters, digits, "-" and "_"`,
    );
  }
  if (replicas !== undefined && ![1, 3, 5].includes(replicas)) {
    throw new RangeError(`Cannot keep ${replicas} replicas: use 1, 3 or 5`);
  }
  return (context) =>
    new SlotRegisters(new NatsSlots(options, parsed, context), context);
}

/** The parts of an open stream. */
interface OpenStream {
  readonly client: JetStreamClient;
  readonly manager: JetStreamManager;
  /** Beginning of the subjects of its slots. */
  readonly prefix: string;
}

type Connection = Awaited<ReturnType<typeof connectToNats>>;

/**
 * Slots as subjects of a stream, each with one message. The subjects contain the time at which the
 * stream was created: a message for a stream that was deleted never reaches its successor.
 */
class NatsSlots implements SlotStore {
  founded = 0;
  isConnected = false;
  readonly #options: NatsRegistersOptions;
  readonly #servers: NatsServers;
  readonly #context: RegistersContext;
  #connection: Connection | null = null;
  #stream: OpenStream | null = null;
  /** Time since which this server makes no change, and the number of servers tried before it. */
  #outage: { readonly since: number; readonly tried: number } | null = null;
  #replacing: Promise<void> | null = null;
  #failure: CoordinationError = new CoordinationError(
    "unreachable",
    "the connection to NATS is not open yet",
  );

  constructor(
    options: NatsRegistersOptions,
    servers: NatsServers,
    context: RegistersContext,
  ) {
    this.#options = options;
    this.#servers = servers;
    this.#context = context;
  }

  /** Connects, and creates the stream if there is none. Rejects with what to do. */
  async open(): Promise<void> {
    try {
      const connection = await this.#connect();
      const limits = { timeout: REQUEST_TIMEOUT, checkAPI: false };
      const manager = await jetstreamManager(connection, limits);
      const subject = await this.#findStream(manager);
      const prefix = subject.slice(0, -1);
      this.founded = Number(prefix.split(".").at(-2));
      this.#stream = { client: jetstream(connection, limits), manager, prefix };
      this.#outage = null;
    } catch (error) {
      this.#failure = this.#failed(error, "unreachable");
      throw this.#failure;
    }
  }

  async close(): Promise<void> {
    await this.#connection?.close();
  }

  async read(slot: number): Promise<StoredSlot> {
    const { manager, prefix } = this.#opened();
    try {
      const stored = await this.#firstAnswer(() =>
        manager.streams.getMessage(this.#options.stream, {
          "last_by_subj": prefix + slot,
        })
      );
      return { revision: stored?.seq ?? 0, bytes: stored?.data ?? null };
    } catch (error) {
      throw this.#failed(error, "unreachable");
    }
  }

  async replace(
    slot: number,
    revision: number,
    bytes: Uint8Array,
  ): Promise<number | null> {
    const { client, prefix } = this.#opened();
    const most = this.#connection?.info?.max_payload ?? Infinity;
    if (bytes.length > most) {
      throw new CoordinationError(
        "full",
        `the server takes messages of ${most} bytes. Raise its "max_payload" to 1 MB`,
      );
    }
    try {
      // The server accepts only one of the copies.
      const { seq } = await this.#firstAnswer(() =>
        client.publish(prefix + slot, bytes, {
          expect: { lastSubjectSequence: revision },
        })
      );
      this.#outage = null;
      return seq;
    } catch (error) {
      if (codeOf(error) === WRONG_REVISION) return null;
      throw this.#failed(error, "unsure");
    }
  }

  async list(): Promise<readonly number[]> {
    const { manager, prefix } = this.#opened();
    try {
      const { state } = await manager.streams.info(this.#options.stream, {
        "subjects_filter": `${prefix}*`,
      });
      return Object.keys(state.subjects ?? {})
        .map((subject) => Number(subject.slice(prefix.length)));
    } catch (error) {
      throw this.#explain(error, "unreachable");
    }
  }

  /** Slots that ask at the same time replace one leader, and not also the next. */
  replaceLeader(): Promise<void> {
    return this.#replacing ??= this.#stepDown()
      .catch(() => {}) // The next read finds out whether there is a better one.
      .finally(() => this.#replacing = null);
  }

  async #stepDown(): Promise<void> {
    const subject = `$JS.API.STREAM.LEADER.STEPDOWN.${this.#options.stream}`;
    const timeout = REQUEST_TIMEOUT;
    await this.#connection?.request(subject, "", { timeout });
  }

  /**
   * Sends a request again and again until one has an answer. An error counts if it is that of the first
   * one, or if another change has been made: it can be an earlier copy of this one.
   */
  async #firstAnswer<T>(request: () => Promise<T>): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    let cancel = (): void => {};
    const send = (isCopy: boolean): void => {
      request().then(resolve, (error) => {
        if (!isCopy || codeOf(error) === WRONG_REVISION) reject(error);
      });
      cancel = this.#context.clock.after(RESEND_INTERVAL, () => send(true));
    };
    send(false);
    return await promise.finally(() => cancel());
  }

  /** @throws {CoordinationError} If the stream is not open, or there is no connection. */
  #opened(): OpenStream {
    if (this.#stream === null) throw this.#failure;
    if (this.isConnected) return this.#stream;
    const servers = this.#servers.urls.join('", "');
    throw new CoordinationError(
      "unreachable",
      `the connection to NATS at "${servers}" is lost`,
    );
  }

  async #connect(): Promise<Connection> {
    if (this.#connection) return this.#connection;
    const { id: name, random } = this.#context;
    const { connection: options = {} } = this.#options;
    const servers = this.#servers;
    const connection = await connectToNats({
      servers,
      connection: options,
      name,
      random,
    });
    this.#connection = connection;
    this.#watch(connection);
    return connection;
  }

  /** Follows the state of the connection. The client connects again by itself. */
  async #watch(connection: Connection): Promise<void> {
    this.isConnected = true;
    for await (const { type } of connection.status()) {
      if (type === "disconnect") this.isConnected = false;
      if (type === "reconnect") this.isConnected = true;
    }
    this.isConnected = false;
  }

  /**
   * Returns what an error means. After an outage of some seconds, connects to another server: this
   * one may be cut off from the others.
   */
  #failed(error: unknown, usual: "unreachable" | "unsure"): CoordinationError {
    const isStuck = [NO_MAJORITY, UNDECIDED].includes(codeOf(error)) ||
      error instanceof Error &&
        ["TimeoutError", "JetStreamNotEnabled"].includes(error.name);
    const connection = this.#connection;
    if (isStuck && connection && connection.getServers().length > 1) {
      const now = this.#context.clock.now();
      const { since, tried } = this.#outage ??= { since: now, tried: 0 };
      if (now - since >= backoff(tried, SWITCH_AFTER, 4 * SWITCH_AFTER)) {
        this.#outage = { since: now, tried: tried + 1 };
        connection.reconnect().catch(() => {});
      }
    }
    return this.#explain(error, usual);
  }

  /** Returns the subject of the stream. Creates the stream if there is none. */
  async #findStream(manager: JetStreamManager): Promise<string> {
    const { stream, replicas } = this.#options;
    const find = () => manager.streams.info(stream).catch(ignoreMissing);
    let found = await find();
    if (found === null) {
      const hasCluster = this.#connection?.info?.cluster !== undefined;
      await this.#create(manager, replicas ?? (hasCluster ? 3 : 1));
      found = await find();
    }
    if (found === null) {
      throw new CoordinationError(
        "unreachable",
        `another node is creating the stream "${stream}"`,
      );
    }
    const [subject = "", ...others] = found.config.subjects;
    const isOwn = others.length === 0 &&
      new RegExp(`^devts\\.${stream}\\.\\d+\\.\\*$`).test(subject) &&
      found.config.storage === StorageType.File &&
      found.config.discard === DiscardPolicy.New &&
      found.config.max_msgs_per_subject === 1 && found.config.max_age === 0;
    if (isOwn) {
      this.#checkReplicas(found.config.num_replicas);
      return subject;
    }
    throw new CoordinationError(
      "unreachable",
      `Cannot use the stream "${stream}": it has other settings than natsRegisters() gives it. ` +
        "Choose another name",
    );
  }

  /** @throws {CoordinationError} If the server is too old for a stream with replicas. */
  #checkReplicas(replicas: number): void {
    const version = this.#connection?.info?.version ?? "";
    const [major = 0, minor = 0] = version.split(".").map(Number);
    const [sinceMajor, sinceMinor] = REPLICAS_SINCE;
    const isNew = major > sinceMajor ||
      major === sinceMajor && minor >= sinceMinor;
    if (replicas === 1 || isNew) return;
    throw new CoordinationError(
      "unreachable",
      `Cannot use ${replicas} replicas of a stream: nats-server ${version} may give a lock to two ` +
        `nodes. Update it to ${
          REPLICAS_SINCE.join(".")
        }, or use \`replicas: 1\``,
    );
  }

  async #create(manager: JetStreamManager, replicas: number): Promise<void> {
    this.#checkReplicas(replicas);
    const { stream } = this.#options;
    // Tokens begin at this time in µs, so that they rise over those of a stream that was deleted.
    const created = Math.floor(1_000 * this.#context.wallClock());
    const config: Partial<StreamConfig> & { name: string } = {
      name: stream,
      subjects: [`devts.${stream}.${created}.*`],
      storage: StorageType.File,
      "num_replicas": replicas,
      "max_msgs_per_subject": 1,
      discard: DiscardPolicy.New,
      "deny_delete": true,
      "deny_purge": true,
    };
    await manager.streams.add(config).catch((error) => {
      // Another node was faster.
      if (codeOf(error) !== NAME_IN_USE) throw error;
    });
  }

  /** Returns what an error means, and what to do. `usual` is the reason if nothing else is known. */
  #explain(error: unknown, usual: "unreachable" | "unsure"): CoordinationError {
    if (error instanceof CoordinationError) return error;
    const { stream } = this.#options;
    const { name, message } = error instanceof Error
      ? error
      : { name: "", message: String(error) };
    const because = (reason: CoordinationFailure, text: string) =>
      new CoordinationError(reason, text, { cause: error });
    const code = codeOf(error);
    const isNotStored = code === NOT_STORED;
    if (FULL.includes(code) || isNotStored && STREAM_FULL.test(message)) {
      return because(
        "full",
        `the stream "${stream}" has no room: ${message}. Raise the limits of JetStream`,
      );
    }
    if (SERVER_FULL.includes(code)) {
      return new ServerFullError(
        `the server that leads the stream "${stream}" has no room: ${message}`,
        { cause: error },
      );
    }
    if (isNotStored) {
      // With replicas, the other servers may have stored it.
      return because("unsure", `the server could not store it: ${message}`);
    }
    if (codeOf(error) === UNDECIDED) {
      // The other change may be an earlier copy of this one.
      return because("unsure", "the replicas do not agree on a change in time");
    }
    if (codeOf(error) === NO_STREAM) {
      return because(
        "unreachable",
        `the stream "${stream}" was deleted. Stop all nodes that use it, and start them again`,
      );
    }
    if (name === "JetStreamNotEnabled") {
      return because(
        "unreachable",
        usual === "unsure"
          ? `no server leads the stream "${stream}": more than half of its replicas must be up`
          : 'the server has no JetStream for this user. Start it with "-js"',
      );
    }
    if (message.includes("Permissions Violation")) {
      return because(
        "unreachable",
        `the NATS user may not use the stream "${stream}". Let it publish to "$JS.API.STREAM.>" ` +
          `and "devts.${stream}.>", and subscribe to "_INBOX.>"`,
      );
    }
    if (name === "TimeoutError") {
      return because(usual, `NATS did not answer within ${REQUEST_TIMEOUT} ms`);
    }
    // An error of JetStream is an answer: the change was refused.
    return because(codeOf(error) > 0 ? "unreachable" : usual, message);
  }
}

/** Returns the code of an error of JetStream; otherwise 0. */
function codeOf(error: unknown): number {
  return error instanceof JetStreamApiError ? error.code : 0;
}

function ignoreMissing(error: unknown): null {
  if (codeOf(error) === NO_STREAM) return null;
  throw error;
}
