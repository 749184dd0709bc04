/** Nodes with a queue, in virtual time. */
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import {
  memoryStorage,
  type Storage,
  type StoredTable,
} from "@devts/node/storage";
import { simulatedParts } from "@devts/node/testing";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { Log } from "../../../node/tests/_support.ts";
import type { QueueParts } from "../jobs.ts";
import type { Jobs, JobsOptions } from "../mod.ts";
import { mountQueue, REAL } from "./_defined.ts";

/** The attempts on a node: the times at which they start and finish, in ms. */
export interface Runs {
  readonly begun: number[];
  readonly ended: number[];
}

/** Returns a storage whose tables survive the crash of their node. */
function diskOf(): Storage {
  const memory = memoryStorage();
  const tables = new Map<string, Promise<StoredTable>>();
  return {
    open(identity) {
      const table = tables.get(identity.name) ?? memory.open(identity);
      tables.set(identity.name, table);
      return table;
    },
  };
}

/** A queue on some hosts that store it, and on nodes that only use it. */
export class Cluster {
  readonly #network = new VirtualNetwork({ seed: 1, latency: 2 });
  readonly #queues = new Map<string, Jobs<string, string>>();
  readonly #nodes = new Map<string, Node>();
  readonly #logs = new Map<string, Log>();

  /** Starts the nodes. Upper-case ones are hosts. `parts` is the code under test. */
  static async start(
    ids: string,
    rules: JobsOptions = {},
    parts: QueueParts = REAL,
  ): Promise<Cluster> {
    const cluster = new Cluster();
    const registers = memoryRegisters();
    const hosts = [...ids].filter((id) => id < "a");
    const disks = new Map(hosts.map((id) => [id, diskOf()]));
    const start = async (machine: VirtualMachine): Promise<void> => {
      const { id } = machine;
      const logger = new Log();
      const node = new Node({ ...simulatedParts(machine), logger });
      cluster.#nodes.set(id, node);
      cluster.#logs.set(id, logger);
      await node.listen(`virtual://${id}`);
      if (ids.length > 1) {
        await node.join(...[...ids].map((id) => `virtual://${id}`));
      }
      const storage = disks.get(id);
      const copies = disks.size;
      const options = {
        ...rules,
        registers,
        copies,
        ...storage && { storage },
      };
      cluster.#queues.set(id, mountQueue(node, parts, options));
    };
    for (const id of ids) cluster.#network.machine(id, { start });
    await cluster.clock.passUntil(() =>
      cluster.#queues.size === ids.length &&
      cluster.#nodes.values().every(({ members }) =>
        members.size === ids.length - 1
      )
    );
    for (const { ready } of cluster.#queues.values()) {
      await cluster.clock.settle(ready);
    }
    return cluster;
  }

  get clock(): VirtualNetwork["clock"] {
    return this.#network.clock;
  }

  queue(id: string): Jobs<string, string> {
    const queue = this.#queues.get(id);
    if (queue) return queue;
    throw new TypeError(`There is no queue on "${id}"`);
  }

  machine(id: string): VirtualMachine {
    const machine = this.#network.machines.find((one) => one.id === id);
    if (machine) return machine;
    throw new TypeError(`There is no machine "${id}"`);
  }

  node(id: string): Node {
    const node = this.#nodes.get(id);
    if (node) return node;
    throw new TypeError(`There is no node "${id}"`);
  }

  /** Returns the warnings of a node since its last start. */
  warnings(id: string): readonly string[] {
    return this.#logs.get(id)?.of("warn") ?? [];
  }

  /** Returns the time of day, in ms since 1970. */
  wallClock(): number {
    return simulatedParts(this.machine("A")).wallClock?.() ?? NaN;
  }

  /** Kills the owner of the queue, and waits until another node answers. */
  async failOver(): Promise<void> {
    const all = [...this.#queues];
    const [owner] =
      all.find(([, { counters }]) => counters.ownedPartitions > 0) ?? [];
    const [, other] = all.find(([id]) => id !== owner) ?? [];
    if (!owner || !other) {
      throw new TypeError("The queue has no owner and successor");
    }
    this.crash(owner);
    await this.clock.settle(other.counts());
  }

  /** Kills nodes. */
  crash(ids: string): void {
    for (const id of ids) this.machine(id).crash();
  }

  /** Starts nodes again. */
  restart(ids: string): void {
    for (const id of ids) this.machine(id).restart();
  }

  /** Cuts a node off from all others. */
  cut(id: string): void {
    const others = [...this.#queues.keys()].filter((other) => other !== id);
    this.#network.partition([id], others);
  }

  /** Ends all partitions. */
  heal(): void {
    this.#network.healAll();
  }

  /** Lets a node keep the results of others, as each does that has ever worked. */
  async keepResults(id: string): Promise<void> {
    const past = this.queue(id).work(() => id);
    await this.clock.settle(Promise.resolve(past[Symbol.asyncDispose]()));
  }

  /** Sets the time that a message takes, in ms. */
  delay(latency: number): void {
    this.#network.shape({ latency });
  }

  /** Lets a node process jobs that take some time. Their result is its id. */
  work(id: string, ms: number): Runs {
    const { clock } = this.machine(id);
    const runs: Runs = { begun: [], ended: [] };
    this.queue(id).work(async () => {
      runs.begun.push(this.clock.now());
      await new Promise<void>((resolve) => clock.after(ms, resolve));
      runs.ended.push(this.clock.now());
      return id;
    });
    return runs;
  }

  /** Adds a job, and waits until a node has started it. */
  async begin(runs: Runs): Promise<string> {
    const id = await this.clock.settle(this.queue("A").add("job"));
    await this.clock.passUntil(() => runs.begun.length > 0);
    return id;
  }
}
