/**
 * A node with all features, an honest member, and members that send it malformed messages. All run
 * in one process, over memory.
 *
 * @module
 */

import { RELEASE } from "@devts/node/internal";
import { createNode, type Logger, type Node } from "@devts/devts";
import {
  counter,
  map,
  multiRegister,
  presence,
  register,
  set,
} from "@devts/node/state";
import { v1 } from "@devts/protocol/v1";
import { incarnationAt } from "@devts/routing";
import {
  type Connection,
  type Transport,
  wrapConnection,
  wrapTransport,
} from "@devts/transport";
import { memory, MemoryNetwork } from "@devts/transport/memory";
import { Mutator } from "./mutator.ts";

const CLUSTER = "test";
const ADDRESS = "memory://target";
/** Number of equal bytes at the start of messages of one kind. */
const KIND = 16;
const SAMPLES_OF_KIND = 10;
const LONGEST_SAMPLE = 4_096;
/** Lowest type of a frame after the handshake. */
const FIRST_FRAME = 0x10;
/** Number of malformed messages between two requests of the honest member. */
const BURST = 250;

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };
const protocol = v1();

/** Keys and elements, some of which are names of JavaScript objects. */
const KEYS = ["a", "__proto__", "constructor", "4294967295", "ä"];

/** A node that receives malformed messages while an honest member sends requests to it. */
export class AttackedNode implements AsyncDisposable {
  readonly #network = new MemoryNetwork();
  readonly #samples = new Samples();
  readonly #target = this.#create("target");
  readonly #honest = this.#create("honest");
  #links = 0;

  /** Starts both nodes, and records the messages that they send when they use all features. */
  static async create(): Promise<AttackedNode> {
    const attacked = new AttackedNode();
    const [target, honest] = [attacked.#target, attacked.#honest];
    useAll(target);
    const repeat = useAll(honest);
    await target.listen(ADDRESS);
    await honest.listen("memory://honest");
    await honest.join(ADDRESS);
    await honest.ready({ members: 1, handles: ["echo"] });
    for (let round = 0; round < 20; round++) await repeat(round);
    return attacked;
  }

  /**
   * Sends malformed messages, and opens a new link each time that the node closes one.
   *
   * @throws {Error} If the node does not reply to the honest member.
   */
  async attack(messages: number, random: () => number): Promise<void> {
    const mutator = new Mutator(random, this.#samples.take());
    for (let sent = 0; sent < messages;) {
      const connection = await this.#connect();
      for (let i = 0; i < BURST && sent < messages; i++, sent++) {
        try {
          await connection.send(mutator.next());
        } catch {
          break; // The node has closed the link.
        }
      }
      await connection.close();
      const reply = await this.#honest.request("target", "echo", sent);
      if (reply !== sent) {
        throw new Error(`The node replied ${reply} to the request ${sent}`);
      }
      for (const key in {}) {
        throw new Error(`A message has added "${key}" to Object.prototype`);
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#honest.close();
    await this.#target.close();
  }

  #create(id: string): Node {
    return createNode({
      cluster: CLUSTER,
      id,
      logger: silent,
      transport: this.#samples.of(memory(this.#network)),
      // All hostile members share an address, which must not be banned.
      limits: { banAfter: 2 ** 20 },
    });
  }

  /** Opens the link of a hostile member, which ignores the messages of the node. */
  async #connect(): Promise<Connection> {
    const connection = await memory(this.#network).connect(ADDRESS);
    const link = this.#links++;
    await protocol.introduce(connection, {
      role: "dialer",
      self: () => ({
        cluster: CLUSTER,
        id: `hostile-${link % 16}`,
        incarnation: incarnationAt(Date.now()) + link,
        format: "msgpack",
        addresses: [],
        meta: new Uint8Array(),
        maxMessage: 1_048_576,
        release: RELEASE,
      }),
      admit: () => null,
    });
    (async () => {
      while (await connection.receive() !== null);
    })().catch(() => {});
    return connection;
  }
}

/** Adds all features to a node, and returns a function that uses each once. */
function useAll(node: Node): (round: number) => Promise<void> {
  node.on("echo", (value) => value);
  node.on("task.*", () => {});
  node.on("task.>", () => {}, { group: "workers" });
  node.onStream("talk", async (stream) => {
    for await (const message of stream) await stream.send(message);
  });
  const pairs = node.use("map", map<unknown>());
  const count = node.use("counter", counter());
  const elements = node.use("set", set());
  const last = node.use("register", register<unknown>());
  const versions = node.use("versions", multiRegister<unknown>());
  const states = node.use("presence", presence<unknown>("here"));
  return async (round) => {
    const value = {
      round,
      list: [1, -1, 2 ** 40, 1.5, null, true],
      bytes: new Uint8Array(round),
    };
    await node.emit("echo", value);
    await node.emit("task.one", value);
    await node.send("target", "other", round);
    await node.request("target", "echo", value);
    await node.deliver("echo", value);
    const stream = await node.openStream("target", "talk");
    await stream.send(value);
    await stream.receive();
    await stream.close();
    for (const key of [...KEYS, `${round}`]) {
      await pairs.set(key, value);
      await elements.add(key);
    }
    await pairs.delete(`${round - 1}`);
    await elements.delete(`${round - 1}`);
    await count.add(round);
    await last.set(round);
    await versions.set(round);
    await states.set({ round });
    const temporary = node.on(`temporary.${round}`, () => {});
    await node.request("target", "echo", round);
    temporary[Symbol.dispose]();
  };
}

/** Some messages of each kind that nodes have sent after the handshake. */
class Samples {
  readonly #messages: Uint8Array[] = [];
  readonly #kinds = new Map<string, number>();
  #isComplete = false;

  /** Stops recording, and returns the samples. */
  take(): readonly Uint8Array[] {
    this.#isComplete = true;
    return this.#messages;
  }

  /** Returns the transport, changed so that sent messages are recorded. */
  of(transport: Transport): Transport {
    return wrapTransport(transport, {
      connection: (connection) =>
        wrapConnection(connection, {
          send: (message) => {
            if (!this.#isComplete) this.#record(message);
            return connection.send(message);
          },
        }),
    });
  }

  #record(message: Uint8Array): void {
    const kind = message.subarray(0, KIND).join();
    const count = this.#kinds.get(kind) ?? 0;
    if ((message[0] ?? 0) < FIRST_FRAME || message.length > LONGEST_SAMPLE) {
      return;
    }
    if (count >= SAMPLES_OF_KIND) return;
    this.#kinds.set(kind, count + 1);
    this.#messages.push(message.slice());
  }
}
