/** Nodes with a queue on one database, in virtual time. Contains no tests. */
import { type Behaviour, Node } from "@devts/node";
import { databaseStorage } from "@devts/node/internal";
import { simulatedParts } from "@devts/node/testing";
import type { Codec } from "@devts/protocol";
import { VirtualNetwork } from "@devts/routing/testing";
import { MemoryDatabase } from "../../../node/database/_memory.ts";
import { Log } from "../../../node/tests/_support.ts";
import { MemoryFile } from "../../backup/_memory_file.ts";
import { backupWith } from "../../backup/backup.ts";
import { restoreWith } from "../../backup/restore.ts";
import { jobsWith, type QueueParts } from "../jobs.ts";
import type { Sizes } from "../owner/sizes.ts";
import type { Jobs, JobsOptions } from "../types.ts";
import { mountQueue } from "./_defined.ts";

const PARTITION = "queue/jobs 0";

/** Sizes with which a dozen jobs are a long queue, of which three in each order stay in memory. */
export const TINY: Sizes = {
  longOpen: 12,
  longWeight: 30_000,
  shortWeight: 12_000,
  page: 3,
  window: 2_500,
  spare: 3_000,
  crowd: 3,
};

/** Returns a queue with these sizes. */
export function tinyJobs<T, R>(
  options: JobsOptions = {},
): Behaviour<Jobs<T, R>> {
  return jobsWith(options, TINY);
}

/** Returns true if the next owner would load only a part of the queue in a database. */
export function isLong({ contents }: MemoryDatabase): boolean {
  return contents.partition(PARTITION).keys.get("queue")?.rows.has("dcold") ===
    true;
}

/** A node that runs. */
interface Member {
  readonly node: Node;
  readonly codec: Codec;
  readonly queue: Jobs<string, string>;
  crash(): void;
}

type Started<T> = Omit<Member, "queue"> & { readonly feature: T };

/** Servers, which own the queue, and clients, which only call it. */
export class DatabaseCluster {
  readonly log = new Log();
  database: MemoryDatabase;
  readonly servers: Member[] = [];
  readonly #clients: Member[] = [];
  readonly #parts: QueueParts;
  #options: JobsOptions;
  readonly #network: VirtualNetwork;
  readonly #wallClock: (() => number) | undefined;
  #started = 0;

  constructor(
    parts: QueueParts,
    options: JobsOptions,
    { seed = 1, wallClock }: { seed?: number; wallClock?: () => number } = {},
  ) {
    this.#parts = parts;
    this.#options = options;
    this.#wallClock = wallClock;
    this.#network = new VirtualNetwork({ seed, latency: 1 });
    this.database = new MemoryDatabase(this.clock, 1);
  }

  get clock(): VirtualNetwork["clock"] {
    return this.#network.clock;
  }

  async startServer(options = this.#options): Promise<Member> {
    const server = await this.#start(false, options);
    this.servers.push(server);
    return server;
  }

  async startClient(options = this.#options): Promise<Jobs<string, string>> {
    const client = await this.#start(true, options);
    this.#clients.push(client);
    return client.queue;
  }

  /** Kills the servers, and starts another after an outage of some ms. Later nodes get these options, too. */
  async failOver(options = this.#options, outage = 0): Promise<void> {
    this.#options = options;
    for (const server of this.servers.splice(0)) server.crash();
    if (outage > 0) await this.clock.pass(outage);
    await this.startServer();
  }

  crashClients(): void {
    for (const client of this.#clients.splice(0)) client.crash();
  }

  /** Saves a backup, kills all nodes, and restores it on a new server with an empty database. */
  async moveByBackup(): Promise<void> {
    const file = new MemoryFile();
    const [{ node: old } = await this.startServer()] = this.servers;
    // A backup fails while a crashed server is still a member, as that may be the only one with a feature.
    const running = [...this.servers, ...this.#clients].map(({ node }) =>
      node.id
    );
    await this.clock.passUntil(() =>
      old.members.keys().every((id) => running.includes(id))
    );
    await this.clock.settle(backupWith(file, old, "backup", {}));
    for (
      const member of [...this.servers.splice(0), ...this.#clients.splice(0)]
    ) member.crash();
    this.database = new MemoryDatabase(this.clock, 1);
    const { node } = await this.startServer();
    await this.clock.settle(restoreWith(file, node, "backup", {}));
  }

  /** Returns the committed rows of the queue, without results of calls, and the size that its head gives. */
  stored(): { size: number; rows: ReadonlyMap<string, Uint8Array> } {
    const { keys } = this.database.contents.partition(PARTITION);
    const { head, rows = [] } = keys.get("queue") ?? {};
    const data = [...rows].filter(([name]) => name[0] === "d");
    return {
      size: head?.size ?? 0,
      rows: new Map(data.map(([name, value]) => [name.slice(1), value])),
    };
  }

  /** Deletes a committed row. Returns false if there is none. */
  deleteRow(name: string): boolean {
    const { keys } = this.database.contents.partition(PARTITION);
    const stored = keys.get("queue");
    if (!stored) return false;
    const rows = new Map(stored.rows);
    keys.set("queue", { ...stored, rows });
    return rows.delete(`d${name}`);
  }

  /** Returns an array that gets the name of each row that is selected by its name from now on. */
  recordReads(): readonly string[] {
    const partition = this.database.contents.partition(PARTITION);
    const select = partition.select.bind(partition);
    const names: string[] = [];
    partition.select = (key, selection) => {
      if ("names" in selection) names.push(...selection.names);
      return select(key, selection);
    };
    return names;
  }

  /** Length of the committed results of calls, in bytes. */
  get resultBytes(): number {
    const { keys } = this.database.contents.partition(PARTITION);
    return [...keys.get("queue")?.rows ?? []]
      .filter(([name]) => name[0] !== "d")
      .reduce((sum, [, { length }]) => sum + length, 0);
  }

  get isLong(): boolean {
    return isLong(this.database);
  }

  async #start(isCallOnly: boolean, options: JobsOptions): Promise<Member> {
    const { feature: queue, ...member } = await this.#startNode(
      isCallOnly,
      (node) => mountQueue(node, this.#parts, options),
    );
    await this.clock.settle(queue.counts());
    return { ...member, queue };
  }

  /** Starts a node with any behaviour under the name of the queue. */
  startWith<T>(
    isCallOnly: boolean,
    behaviour: Behaviour<T>,
  ): Promise<Started<T>> {
    return this.#startNode(isCallOnly, (node) => node.use("queue", behaviour));
  }

  async #startNode<T>(
    isCallOnly: boolean,
    use: (node: Node) => T,
  ): Promise<Started<T>> {
    const id = `n${++this.#started}`;
    const { clock, database } = this;
    const storage = databaseStorage(
      "test",
      (context) => database.connect(context),
      isCallOnly,
    );
    const made = Promise.withResolvers<Node>();
    const machine = this.#network.machine(id, {
      start: (machine) =>
        made.resolve(
          new Node({
            ...simulatedParts(machine),
            ...this.#wallClock && { wallClock: this.#wallClock },
            insecure: true,
            logger: this.log,
            storage,
          }),
        ),
    });
    const node = await clock.settle(made.promise);
    const feature = use(node);
    const { codec } = simulatedParts(machine);
    await clock.settle(node.start({ listen: `virtual://${id}` }));
    return { node, codec, feature, crash: () => machine.crash() };
  }
}
