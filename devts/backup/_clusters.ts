/** An application with objects, jobs and sessions on servers in virtual time. Contains no tests. */
import { VirtualNetwork } from "@devts/routing/testing";
import { type Behaviour, Node, type NodeParts } from "@devts/node";
import { KeyedObject, type Objects } from "@devts/node/objects";
import { simulatedParts } from "@devts/node/testing";
import { Disk, smallObjects } from "../../node/objects/tests/_small.ts";
import { Log } from "../../node/tests/_support.ts";
import { type Jobs, jobs } from "../jobs/mod.ts";
import type { MemoryFile } from "./_memory_file.ts";
import { backupWith } from "./backup.ts";
import { restoreWith } from "./restore.ts";
import type { BackupOptions, BackupSummary, RestoreOptions } from "./types.ts";

/** Time in which a step must end, in ms. */
const LIMIT = 300_000;

/** Keeps lines in the order in which they were written. */
export class Book extends KeyedObject<string> {
  /** Returns the token of the owner. */
  write(line: unknown): number {
    this.store.append<unknown>("line/", line);
    this.emit("written");
    return this.token;
  }
  lines(): unknown[] {
    return this.store.list("line/");
  }
  remind(at: number): void {
    this.setAlarm(at);
  }
  override onAlarm(): void {
    this.write("alarm");
  }
}

/** A run of a server. */
export interface Server {
  readonly node: Node;
  readonly books: Objects<Book>;
  readonly mails: Jobs<string, void>;
  readonly log: Log;
}

/** Servers that keep their disks when they restart, and a node without features for the operator. */
export class Cluster {
  readonly network: VirtualNetwork;
  /** Further parts of the nodes that start next. */
  parts: (id: string) => Partial<NodeParts> = () => ({});
  /** Returns the queue of the servers that start next. */
  mails = (): Behaviour<Jobs<string, void>> => jobs();
  /** Adds further features to the servers that start next. */
  more: (node: Node) => void = () => {};
  readonly #voters: readonly string[];
  readonly #partitions: number;
  readonly disks = new Map<string, Disk>();
  readonly #running = new Map<string, Server>();
  #tool: Node | null = null;

  constructor(voters: readonly string[], { seed = 1, partitions = 8 } = {}) {
    this.network = new VirtualNetwork({ seed, latency: 2 });
    this.#voters = voters;
    this.#partitions = partitions;
  }

  /** Starts a cluster whose servers are all voters. */
  static async of(...voters: readonly string[]): Promise<Cluster> {
    const cluster = new Cluster(voters);
    await cluster.start(...voters);
    return cluster;
  }

  /** The first server that runs. */
  get server(): Server {
    const [first] = this.#running.values();
    if (!first) throw new Error("no server runs");
    return first;
  }

  /** Starts servers, and waits until they are ready. */
  async start(...ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      const disk = this.disks.get(id) ?? new Disk();
      this.disks.set(id, disk);
      const known = this.network.machines.find((one) => one.id === id);
      if (known) {
        known.restart();
        continue;
      }
      this.network.machine(id, {
        start: async (machine) => {
          const log = new Log();
          const storage = (this.disks.get(id) ?? disk).attach(machine);
          const node = new Node({
            ...simulatedParts(machine),
            logger: log,
            storage,
            voters: this.#voters,
            ...this.parts(id),
          });
          await this.#join(node);
          const books = node.use(
            "books",
            smallObjects(Book, this.#partitions),
          );
          this.more(node);
          this.#running.set(id, {
            node,
            books,
            log,
            mails: node.use("mails", this.mails()),
          });
        },
      });
    }
    await this.network.clock.passUntil(() =>
      ids.every((id) => this.#running.has(id))
    );
    await this.settle(
      Promise.all(
        this.#running.values().flatMap((
          { books, mails },
        ) => [books.ready, mails.ready]),
      ),
    );
  }

  crash(...ids: readonly string[]): void {
    for (const id of ids) {
      this.network.machines.find((one) => one.id === id)?.crash();
      this.#running.delete(id);
    }
  }

  /** Does something with the node of the operator, while time passes. */
  async operate<T>(work: (node: Node) => Promise<T>): Promise<T> {
    if (!this.#tool) {
      const node = this.#tool = new Node({
        ...simulatedParts(this.network.machine("tool")),
        logger: new Log(),
        ...this.parts("tool"),
      });
      await this.settle(this.#join(node));
    }
    await this.pass(1_000);
    return await this.settle(work(this.#tool));
  }

  /** Appends a line to books. Resolves to the tokens of their owners. */
  write(keys: readonly string[], line: unknown): Promise<number[]> {
    return this.settle(
      Promise.all(keys.map((key) => this.server.books.get(key).write(line))),
    );
  }

  read(keys: readonly string[]): Promise<unknown[][]> {
    return this.settle(
      Promise.all(keys.map((key) => this.server.books.get(key).lines())),
    );
  }

  backup(
    file: MemoryFile,
    options: BackupOptions = {},
  ): Promise<BackupSummary> {
    return this.operate((node) => backupWith(file, node, "file", options));
  }

  restore(
    file: MemoryFile,
    options: RestoreOptions = {},
  ): Promise<BackupSummary> {
    return this.operate((node) => restoreWith(file, node, "file", options));
  }

  pass(time: number): Promise<unknown> {
    return this.network.clock.pass(time);
  }

  /** Lets time pass until a promise settles. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    const { clock } = this.network;
    const late = Promise.withResolvers<never>();
    const cancel = clock.after(
      LIMIT,
      () => late.reject(new Error("the step does not end")),
    );
    return await clock.settle(Promise.race([promise, late.promise])).finally(
      cancel,
    );
  }

  async #join(node: Node): Promise<void> {
    await node.listen(`virtual://${node.id}`);
    await node.join(...this.#voters.map((id) => `virtual://${id}`));
  }
}
