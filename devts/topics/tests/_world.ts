/**
 * A topic on three hosts, and on nodes that only use it, in virtual time. The world records all that publishers,
 * readers and handlers see, and checks it against the promises of a topic.
 */
import { assert, assertEquals } from "@std/assert";
import { Node } from "@devts/node";
import { memoryRegisters } from "@devts/node/coordination";
import { simulatedParts } from "@devts/node/testing";
import { pause } from "@devts/routing/clock";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import { Disk } from "../../../node/objects/tests/_small.ts";
import { Log } from "../../../node/tests/_support.ts";
import { MemoryFile } from "../../backup/_memory_file.ts";
import { backupWith } from "../../backup/backup.ts";
import { restoreWith } from "../../backup/restore.ts";
import type { DefineTopics, TopicDefinition } from "../../define/topics.ts";
import { define, mount } from "../../define/mod.ts";
import type {
  ConsumeOptions,
  ConsumerStats,
  Message,
  MessageContext,
  Topic,
  TopicOptions,
} from "../mod.ts";

/** The code under test. */
export type Create = DefineTopics<unknown>;

/** The name of a message, and its filling. The name is that of its publisher, a slash, and a rising number. */
export type Data = readonly [name: string, pad: string];

/** One run of a machine. */
export interface Server {
  readonly id: string;
  readonly node: Node;
  readonly definition: TopicDefinition<Data>;
  readonly events: Topic<Data>;
  readonly log: Log;
  readonly machine: VirtualMachine;
  readonly random: () => number;
  /** `true` once it was killed, paused or cut off. Only then may others repeat its messages. */
  isHit: boolean;
  sleep(time: number): Promise<void>;
}

/** A call of a handler. Its steps are numbered in one order for all servers. */
export interface Attempt {
  readonly server: Server;
  readonly position: number;
  readonly key: string;
  readonly start: number;
  end: number;
  isDone: boolean;
}

/** What a world is made of. */
export interface WorldOptions {
  readonly seed?: number;
  /** The ids of the machines, one character each. Upper-case ones are hosts. */
  readonly ids?: string;
  readonly options?: (id: string) => TopicOptions<Data>;
  /** Is called at each start of a machine. */
  readonly onStart?: (server: Server, world: World) => void;
}

/** A simulated cluster. */
export class World {
  readonly network: VirtualNetwork;
  readonly attempts: Attempt[] = [];
  readonly ids: readonly string[];
  readonly #servers = new Map<string, Server>();
  /** All messages that anybody has seen, by position. */
  readonly #seen = new Map<number, { name: string; key: string }>();
  readonly #broken: string[] = [];
  #step = 0;
  #published = 0;

  private constructor(seed: number, ids: string) {
    this.network = new VirtualNetwork({ seed, latency: 2, jitter: 2 });
    this.ids = [...ids];
  }

  static async start(
    create: Create,
    { seed = 1, ids = "ABCwx", options, onStart }: WorldOptions = {},
  ): Promise<World> {
    const world = new World(seed, ids);
    const registers = memoryRegisters();
    const hosts = world.ids.filter((id) => id < "a");
    const disks = new Map(hosts.map((id) => [id, new Disk()]));
    const start = async (machine: VirtualMachine): Promise<void> => {
      const { id, clock, random } = machine;
      const log = new Log();
      // Short messages make segments and windows small, too.
      const limits = { maxMessage: 131_072 };
      const node = new Node({
        ...simulatedParts(machine),
        limits,
        logger: log,
      });
      const storage = disks.get(id)?.attach(machine);
      const definition = create.topic<Data>("events", {
        ...{ registers, copies: hosts.length, lease: 10_000 },
        ...storage && { storage },
        ...options?.(id),
      });
      const { events } = mount(node, { events: definition });
      const { signal } = new AbortController();
      const sleep = (time: number): Promise<void> => pause(clock, time, signal);
      const server = {
        id,
        node,
        definition,
        events,
        log,
        machine,
        random,
        sleep,
        isHit: false,
      };
      world.#servers.set(id, server);
      onStart?.(server, world);
      await node.listen(`virtual://${id}`);
      const seeds = world.ids.map((id) => `virtual://${id}`);
      while (ids.length > 1 && node.members.size === 0) {
        await node.join(...seeds).catch(() => sleep(500));
      }
    };
    for (const id of ids) world.network.machine(id, { start });
    await world.clock.passUntil(() => world.#servers.size === ids.length);
    for (const id of ids) await world.settle(world.at(id).events.ready);
    await world.clock.pass(3_000);
    return world;
  }

  get clock(): VirtualNetwork["clock"] {
    return this.network.clock;
  }

  /** The host that owns the topic, or else the first one. */
  get owner(): Server {
    return [...this.#servers.values()].find(({ machine, events }) =>
      machine.running && events.counters.ownedPartitions > 0
    ) ?? this.at("A");
  }

  at(id: string): Server {
    const server = this.#servers.get(id);
    if (server) return server;
    throw new TypeError(`There is no server "${id}"`);
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.clock.settle(promise, 120_000);
  }

  /** Kills a server, and starts it again after some time. */
  crash(server: Server, downtime = Infinity): void {
    const { machine } = server;
    if (!machine.running) return;
    server.isHit = true;
    machine.crash();
    if (downtime < Infinity) {
      this.clock.after(downtime, () => machine.restart());
    }
  }

  /** Cuts a server off from all others. */
  cut(server: Server, how: "silence" | "links" = "silence"): void {
    server.isHit = true;
    const others = this.ids.filter((id) => id !== server.id);
    this.network.partition([server.id], others, how);
  }

  /** Makes a backup. Resolves to a function that restores it over the present data. */
  async backUp(): Promise<() => Promise<unknown>> {
    const file = new MemoryFile();
    const { node } = this.at("A");
    await this.settle(backupWith(file, node, "file", {}));
    return () =>
      this.settle(restoreWith(file, node, "file", { overwrite: true }));
  }

  /** Publishes messages with some keys in one commit. `publisher` names a caller that awaits no order of others. */
  async publish(
    { events }: Server,
    keys: readonly string[],
    { publisher = "test", length = 0 } = {},
  ): Promise<void> {
    const pad = "x".repeat(length);
    const inputs = keys.map((key) => ({
      key,
      data: [`${publisher}/${++this.#published}`, pad] as const,
    }));
    const positions = await events.publishMany(inputs);
    inputs.forEach((one, i) =>
      this.#see({ ...one, position: positions[i] ?? -1 })
    );
  }

  /** Mounts the consumer "index" on a server. */
  consume(
    server: Server,
    work: (context: MessageContext) => unknown = () => {},
    options: ConsumeOptions = {},
  ): void {
    const index = define.consumer(
      "index",
      () => server.definition,
      async (data, context) => {
        if (!server.machine.running) return;
        const attempt = this.#begin(server, { ...context, data });
        try {
          await work(context);
          attempt.isDone = true;
        } finally {
          attempt.end = ++this.#step;
        }
      },
      { backoff: 100, ...options },
    );
    mount(server.node, { index });
  }

  /** Mounts a version of that consumer that takes batches. */
  consumeBatches(server: Server, work: () => unknown): void {
    const index = define.batchConsumer(
      "index",
      () => server.definition,
      async (messages) => {
        await work();
        for (const message of messages) {
          const attempt = this.#begin(server, message);
          [attempt.isDone, attempt.end] = [true, ++this.#step];
        }
      },
      { backoff: 100, batchSize: 8, concurrency: 2 },
    );
    mount(server.node, { index });
  }

  /** Follows the topic from its start, and notes each gap. */
  async follow({ events, id }: Server): Promise<void> {
    let next: number | undefined;
    for await (const message of events.read()) {
      if (message.position !== (next ?? message.position)) {
        this.#broken.push(`the reader of ${id} has skipped ${next}`);
      }
      next = message.position + 1;
      this.#see(message);
    }
  }

  /** Resolves to the state of the consumer once `test` holds for it. */
  async until(
    test: (consumer: ConsumerStats) => boolean,
    limit = 60_000,
  ): Promise<ConsumerStats> {
    for (const end = this.clock.now() + limit;; await this.clock.pass(200)) {
      const { events } = this.owner;
      const { consumers: [index] } = await this.settle(events.stats());
      if (index && test(index)) return index;
      assert(this.clock.now() < end, `stuck at ${JSON.stringify(index)}`);
    }
  }

  /** Checks that all saw one log, with each message once and in the order of its publisher. */
  async checkLog(): Promise<void> {
    const { events } = this.owner;
    const all = await this.settle(
      Array.fromAsync(events.read({ follow: false })),
    );
    for (const message of all) this.#see(message);
    assertEquals(this.#broken, []);
    assertEquals(this.#seen.size, (await this.settle(events.stats())).end);
    const last = new Map<string, number>();
    for (let position = 0; position < this.#seen.size; position++) {
      const { name = "" } = this.#seen.get(position) ?? {};
      const [publisher = "", number] = name.split("/");
      assert(Number(number) > (last.get(publisher) ?? 0), `${name} is late`);
      last.set(publisher, Number(number));
    }
  }

  /** Waits for the consumer, and checks that it has handled all, in order for each key, and repeated only what it had to. */
  async check(limit?: number): Promise<void> {
    await this.until(({ lag }) => lag === 0, limit);
    await this.checkLog();
    const byPosition = Map.groupBy(this.attempts, ({ position }) => position);
    const before = new Map<string, Attempt>();
    for (let position = 0; position < this.#seen.size; position++) {
      const all = byPosition.get(position) ?? [];
      const done = all.filter(({ isDone }) => isDone)
        .sort((a, b) => a.end - b.end);
      const [first] = done;
      assert(first, `message ${position} was never handled`);
      const previous = first.key === "" ? 0 : before.get(first.key)?.end ?? 0;
      assert(
        all.every(({ start }) => start > previous),
        `message ${position} has overtaken another of its key`,
      );
      before.set(first.key, first);
      assert(
        done.filter(({ server }) => !server.isHit).length <= 1,
        `message ${position} was repeated without need`,
      );
    }
  }

  #begin(server: Server, message: Omit<Message<Data>, "id">): Attempt {
    const { position, key } = message;
    const start = ++this.#step;
    const attempt = {
      server,
      position,
      key,
      start,
      end: Infinity,
      isDone: false,
    };
    this.#see(message);
    this.attempts.push(attempt);
    return attempt;
  }

  #see(
    { position, key, data: [name] }: Pick<
      Message<Data>,
      "position" | "key" | "data"
    >,
  ): void {
    const known = this.#seen.get(position)?.name ?? name;
    if (known !== name) {
      this.#broken.push(`${position} is ${known} and ${name}`);
    }
    this.#seen.set(position, { name, key });
  }
}

/** Runs a seed: all servers publish, read and consume, while they are killed, paused and cut off. */
export async function runFaults(create: Create, seed: number): Promise<void> {
  let isLoaded = true;
  let runs = 0;

  async function publish(server: Server, world: World): Promise<void> {
    const { random, sleep } = server;
    let publisher = `run${++runs}`;
    while (isLoaded) {
      const isLarge = random() < 0.1;
      const keys = Array.from(
        { length: isLarge ? 12 : 1 + Math.floor(4 * random()) },
        () => random() < 0.1 ? "" : `k${Math.floor(12 * random() ** 2)}`,
      );
      const length = isLarge ? 3_000 : Math.floor(500 * random());
      // What has timed out may arrive later.
      world.publish(server, keys, { publisher, length })
        .catch(() => publisher = `run${++runs}`);
      await sleep(random() < 0.3 ? 0 : 1_500 * random());
    }
  }

  const world = await World.start(create, {
    seed,
    options: () => ({
      timeout: 300_000,
      ...seed % 2 === 0 && { maxAge: 20_000 },
    }),
    onStart(server, world) {
      const { random, sleep, id } = server;
      const work = async (): Promise<void> => {
        if (random() < 0.3) await sleep(random() < 0.05 ? 3_000 : 30);
        if (random() < 0.05) throw new Error("chance");
      };
      if (id === "x") world.consumeBatches(server, work);
      else world.consume(server, work, { concurrency: 3 });
      publish(server, world);
      // Retention may overtake a reader.
      world.follow(server).catch((error) =>
        assertEquals(error.reason, "trimmed")
      );
    },
  });
  const { network, clock, ids } = world;
  const { random } = network;
  for (let step = 0; step < 6; step++) {
    const server = random() < 0.5
      ? world.owner
      : world.at(ids[Math.floor(random() * ids.length)] ?? "");
    const time = 15_000 * random();
    const kind = Math.floor(5 * random());
    if (kind < 2) world.crash(server, time);
    else if (kind === 2) {
      server.isHit = true;
      server.machine.stall(time);
    } else if (kind === 3) {
      world.cut(server, random() < 0.5 ? "links" : "silence");
    } else server.machine.setClock({ offset: 10_000 * (random() - 0.5) });
    // An owner that returns may not have heard of any worker for too long.
    if (server === world.owner && time > 9_000) {
      for (const id of ids) world.at(id).isHit = true;
    }
    await clock.pass(time + 1);
    network.healAll();
    await clock.pass(3_000 * random());
  }
  await clock.pass(20_000);
  isLoaded = false;
  await clock.pass(5_000);
  await world.check();
}
