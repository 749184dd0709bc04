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
import type { Jobs, jobs } from "./mod.ts";

/** The runs of jobs on a node: the times at which they begin and end, in ms. */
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

  /** Starts the nodes with the code under test. Upper-case ones are hosts. */
  static async start(create: typeof jobs, ids: string): Promise<Cluster> {
    const cluster = new Cluster();
    const registers = memoryRegisters();
    const nodes: Node[] = [];
    const hosts = [...ids].filter((id) => id < "a");
    const disks = new Map(hosts.map((id) => [id, diskOf()]));
    const start = async (machine: VirtualMachine): Promise<void> => {
      const { id } = machine;
      const node = new Node(simulatedParts(machine));
      nodes.push(node);
      await node.listen(`virtual://${id}`);
      if (ids.length > 1) {
        await node.join(...[...ids].map((id) => `virtual://${id}`));
      }
      const storage = disks.get(id);
      const copies = disks.size;
      const options = { registers, copies, ...storage && { storage } };
      cluster.#queues.set(id, node.use("queue", create(options)));
    };
    for (const id of ids) cluster.#network.machine(id, { start });
    await cluster.clock.passUntil(() =>
      cluster.#queues.size === ids.length &&
      nodes.every(({ members }) => members.size === ids.length - 1)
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

  /** Lets a node do jobs that take some time. Their result is its id. */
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

  /** Adds a job, and waits until a node has begun it. */
  async begin(runs: Runs): Promise<string> {
    const id = await this.clock.settle(this.queue("A").add("job"));
    await this.clock.passUntil(() => runs.begun.length > 0);
    return id;
  }
}
