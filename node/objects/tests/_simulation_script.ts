/**
 * Scripts of simulated runs. A third of the faults hit any nodes. The others are situations that broken rules
 * need to show: a key has an owner, and fails over to a second node while the first one still reaches a
 * replica, comes back with old messages, or while a replica restarts. Both answer calls meanwhile.
 */
import { type Fault, seededRandom } from "@devts/routing/testing";
import type { ClientRequest, ScriptStep } from "../../testing.ts";
import { nodeOf, partitionOf, placement } from "../placement/table.ts";

/** Duration of the faults and calls, in ms. */
const LENGTH = 12_000;
/** Number of calls at any time, and in the time around each fault. */
const CALLS = 20;
const CALLS_PER_FAULT = 10;
/** Maximum difference of the rate of a clock from the right one. */
const MAX_DRIFT = 0.1;

/** A write to this key closes the objects of a node, and its process restarts a moment later. */
export const CLOSE = "close";
/** A write to this key lets a node lose its disk, and its process restarts a moment later. */
export const LOSE_DISK = "lose disk";
/** A write to this key lets the disk of a node fail for a moment. */
export const FAIL_DISK = "fail disk";
/** A write to this key sets the alarm of another one. */
export const ALARM = "alarm";
/** A write to this key deletes `DELETED`, which is written once before. */
export const DELETE = "delete";
export const DELETED = "k3";

/** Number of partitions, and of the replicas of each. */
export const PARTITIONS = 2;
export const REPLICAS = 3;

const SHORT_LEASE = 1_000;
/**
 * Returns the time for which a replica agrees to no other owner, in ms. Where it is long, more owners still
 * answer when a failover begins.
 */
export function leaseOf(seed: number): number {
  return seed % 3 === 0 ? 3 * SHORT_LEASE : SHORT_LEASE;
}

/** Returns the script of a seed. */
export function objectsScript(
  seed: number,
  nodes: readonly string[],
  keys: readonly string[],
): readonly ScriptStep[] {
  return new Script(seed, nodes, keys).make();
}

/** The nodes that have the replicas of a key while nothing fails. The first one owns it. */
interface Placed {
  readonly key: string;
  readonly owner: string;
  readonly successor: string;
  readonly third: string;
}

class Script {
  readonly #random: () => number;
  readonly #lease: number;
  readonly #nodes: readonly string[];
  readonly #keys: readonly string[];
  readonly #steps: ScriptStep[] = [];

  constructor(
    seed: number,
    nodes: readonly string[],
    keys: readonly string[],
  ) {
    this.#random = seededRandom(seed);
    this.#lease = leaseOf(seed);
    this.#nodes = nodes;
    this.#keys = keys;
  }

  make(): readonly ScriptStep[] {
    if (this.#random() < 0.5) this.#setClocks();
    for (let i = 0; i < CALLS; i++) this.#call(this.#below(LENGTH));
    this.#delete();
    const situations = this.#lease > SHORT_LEASE
      ? [this.#disturbSuccessor, this.#disturbSuccessor, this.#failOver]
      : [
        ...[this.#failOver, this.#failOver, this.#restartReplica],
        ...[this.#pauseWriter, this.#loseMemory, this.#loseMemory],
      ];
    // By then, the partitions are where they should be.
    let at = 2_500 + this.#below(1_000);
    while (at < LENGTH) {
      if (this.#random() < 0.6) {
        this.#pick(situations).call(this, at, this.#placed());
        at += 4_000 + this.#below(4_000);
        continue;
      }
      this.#fail(at);
      const key = this.#pick(this.#keys);
      for (let i = 0; i < CALLS_PER_FAULT; i++) {
        this.#call(at + this.#below(3_000), key);
      }
      at += this.#random() < 0.5 ? this.#below(1_500) : this.#below(6_000);
    }
    for (const key of [ALARM, ALARM, ALARM, FAIL_DISK]) {
      const node = this.#pick(this.#nodes);
      this.#steps.push({ at: this.#below(LENGTH), do: "write", node, key });
    }
    return this.#steps.sort((one, other) => one.at - other.at);
  }

  #setClocks(): void {
    for (const node of this.#nodes) {
      const drift = MAX_DRIFT * (2 * this.#random() - 1);
      const skew = { offset: this.#below(60_000), drift };
      const clock: Fault = { at: 0, do: "clock", node, skew };
      this.#steps.push(clock);
    }
  }

  /** Writes a key, and deletes it later. */
  #delete(): void {
    const write = (at: number, key: string): void => {
      const node = this.#pick(this.#nodes);
      this.#steps.push({ at, do: "write", node, key });
    };
    const at = this.#below(3_000);
    write(at, DELETED);
    write(at + 500 + this.#below(3_000), DELETE);
    for (let i = 0; i < 4; i++) {
      const node = this.#pick(this.#nodes);
      this.#steps.push({
        at: at + this.#below(LENGTH),
        do: "read",
        node,
        key: DELETED,
      });
    }
  }

  /** Adds any fault. */
  #fail(at: number): void {
    const nodes = this.#nodes;
    const node = this.#pick(nodes);
    const others = nodes.filter((other) => other !== node);
    // Mostly somewhat longer than a lease.
    const lasts = this.#random() < 0.6
      ? 700 + this.#below(1_500)
      : 500 + this.#below(6_000);
    const how = this.#random() < 0.5 ? "silence" : "links";
    const sides = (all: readonly string[]) => {
      const from = all.filter(() => this.#random() < 0.5);
      return { from, to: all.filter((node) => !from.includes(node)) };
    };
    const restart = (key: string): ScriptStep[] => [
      { at, do: "write", node, key },
      {
        at: at + 1 + this.#below(700),
        do: "crash",
        node,
        for: 100 + this.#below(2_000),
      },
    ];
    const shape = { loss: 0.3, latency: 50, jitter: 100 };
    const faults: readonly (() => readonly ScriptStep[])[] = [
      () => [{ at, do: "stall", node, for: Math.min(lasts, 4_000) }],
      () => [{ at, do: "crash", node, how, for: lasts }],
      () => [{ at, do: "cut", from: [node], to: others, how, for: lasts }],
      () => [{ at, do: "cut", ...sides(nodes), how, for: lasts }],
      () => [{ at, do: "cut", ...sides(others), how, for: lasts }],
      () => [{ at, do: "cut", ...sides(nodes), how: "one-way", for: lasts }],
      () => [{ at, do: "shape", shape, for: lasts }],
      () => restart(CLOSE),
      () => restart(LOSE_DISK),
    ];
    this.#steps.push(...this.#pick(faults)());
  }

  /** The key fails over to its second replica, while the usual owner still answers. */
  #failOver(at: number, placed: Placed): void {
    const { owner, successor, third, key } = placed;
    const others = this.#nodes.filter((node) => node !== owner);
    const lasts = 2_500 + this.#below(3_000);
    const how = this.#random() < 0.7 ? "silence" : "links";
    const from = [owner];
    const causes: readonly ScriptStep[] = [
      { at, do: "cut", from, to: others, how, for: lasts },
      // The owner still reaches the third replica.
      { at, do: "cut", from, to: [successor], how, for: lasts },
      {
        at,
        do: "cut",
        from,
        how,
        for: lasts,
        to: others.filter((node) => node !== third),
      },
      { at, do: "cut", from, to: others, how: "one-way", for: lasts },
      { at, do: "stall", node: owner, for: Math.min(lasts, 4_000) },
    ];
    this.#steps.push(this.#pick(causes));
    if (this.#random() < 0.3) {
      const node = this.#random() < 0.7 ? third : successor;
      const start = at + 1_500 + this.#below(1_500);
      const time = 20 + this.#below(200);
      this.#steps.push({ at: start, do: "crash", node, for: time });
    }
    if (this.#random() < 0.1) {
      const shape = { loss: 0.3, latency: 20, jitter: 50 };
      this.#steps.push({ at: at + 500, do: "shape", shape, for: lasts });
    }
    const end = at + lasts + 1_000;
    this.#callBoth(placed, at, end);
    if (this.#random() < 0.4) {
      const start = at + this.#below(lasts);
      this.#calls("write", { node: owner, key, from: start, to: end }, 500);
    }
  }

  /**
   * The usual owner is cut off with writes that nobody else has. After the failover, the third
   * replica restarts, and the first thing that it gets are these writes.
   */
  #restartReplica(at: number, placed: Placed): void {
    const { owner, third, key } = placed;
    const others = this.#nodes.filter((node) => node !== owner);
    const how = this.#random() < 0.5 ? "silence" : "links";
    const lasts = 2_000 + this.#below(2_000);
    const to = others.filter((node) => node !== third);
    this.#steps.push(
      { at, do: "cut", from: [owner], to, how, for: lasts + 2_000 },
      { at, do: "cut", from: [owner], to: [third], how, for: lasts },
      {
        at: at + lasts - this.#below(300),
        do: "crash",
        node: third,
        for: 20 + this.#below(200),
      },
    );
    this.#callBoth(placed, at, at + lasts + 2_500);
    const range = { node: owner, key, from: at, to: at + lasts };
    this.#calls("write", range, 700);
  }

  /**
   * The key fails over to its second replica while the usual owner still reaches the third one, which restarts, or
   * does not hear the question of the new owner, when it has promised not to answer the former one.
   */
  #disturbSuccessor(at: number, placed: Placed): void {
    const { owner, successor, third } = placed;
    const to = this.#nodes.filter((node) => node !== owner && node !== third);
    const end = at + 4_500;
    this.#steps.push(
      { at, do: "cut", from: [owner], to, how: "silence", for: 4_000 },
    );
    // The owner is replaced after about 1.8 s without an answer.
    const start = at + 1_850 + this.#below(400);
    const time = 10 + this.#below(40);
    this.#steps.push(
      this.#random() < 0.5
        ? { at: start, do: "crash", node: third, for: time }
        : {
          at: start,
          do: "cut",
          from: [successor],
          to: [third],
          how: "links",
          for: time,
        },
    );
    this.#callBoth(placed, at, end);
  }

  /** The usual owner pauses when it has just begun to write, and comes back while another one answers. */
  #pauseWriter(at: number, placed: Placed): void {
    const { owner, key } = placed;
    const time = 500 + this.#below(3_000);
    for (const node of [owner, ...this.#nodes]) {
      this.#steps.push({ at, do: "write", node, key });
    }
    const start = at + this.#below(20);
    this.#steps.push({ at: start, do: "stall", node: owner, for: time });
    this.#callBoth(placed, at, at + time + 1_000);
  }

  /** A majority of the replicas crash at the moment of a write, and restart. */
  #loseMemory(at: number, { owner, successor, third, key }: Placed): void {
    const nodes = [owner, successor, third].filter(() => this.#random() < 0.8);
    const end = at + 300;
    for (const node of this.#nodes) {
      this.#calls("write", { node, key, from: at, to: end }, 30);
    }
    for (const node of nodes) {
      const time = 20 + this.#below(500);
      this.#steps.push({ at: end, do: "crash", node, for: time });
    }
    for (let i = 0; i < CALLS_PER_FAULT; i++) {
      this.#call(end + this.#below(4_000), key);
    }
  }

  /** The usual owner reads a key, and the next one writes it. */
  #callBoth({ owner, successor, key }: Placed, from: number, to: number): void {
    // The owner has the key in memory when it is cut off, and no write waits for the replicas: reads
    // would wait for it.
    this.#calls("read", { node: owner, key, from: from - 500, to }, 80);
    this.#calls("write", { node: successor, key, from: from + 100, to }, 200);
  }

  /** Adds calls of a node at regular intervals. */
  #calls(
    kind: ClientRequest["do"],
    { node, key, from, to }: {
      readonly node: string;
      readonly key: string;
      readonly from: number;
      readonly to: number;
    },
    every: number,
  ): void {
    for (let at = from; at < to; at += every * (0.5 + this.#random())) {
      this.#steps.push({ at: Math.floor(at), do: kind, node, key });
    }
  }

  #call(at: number, key = this.#pick(this.#keys)): void {
    const kind: ClientRequest["do"] = this.#random() < 0.4 ? "read" : "write";
    this.#steps.push({ at, do: kind, node: this.#pick(this.#nodes), key });
  }

  #placed(): Placed {
    const key = this.#pick(this.#keys);
    const hosts = this.#nodes.map((node) => `${node}#1`);
    const all = placement(hosts, PARTITIONS, REPLICAS, "");
    const [owner = "", successor = "", third = ""] =
      all[partitionOf(key, PARTITIONS)]?.map(nodeOf) ?? [];
    return { key, owner, successor, third };
  }

  #below(limit: number): number {
    return Math.floor(limit * this.#random());
  }

  #pick<T>(list: readonly T[]): T {
    const one = list[this.#below(list.length)];
    if (one === undefined) throw new RangeError("the list is empty");
    return one;
  }
}
