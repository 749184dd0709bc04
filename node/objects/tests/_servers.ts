/** Servers with voters and disks in virtual time, and what an operator does with them. */
import { fail } from "@std/assert";
import { type VirtualMachine, VirtualNetwork } from "@devts/routing/testing";
import type { Behaviour } from "../../behaviours/scope.ts";
import { Node } from "../../node.ts";
import { Disk } from "../../sim/disk.ts";
import { simulatedParts } from "../../testing.ts";
import { Log } from "../../tests/_support.ts";
import { KeyedObject, type ObjectClass } from "../api/keyed_object.ts";
import { internalObjects } from "../objects.ts";
import type { Objects, ObjectsOptions } from "../api/types.ts";

export const VOTERS: readonly string[] = ["a", "b", "c"];
export const KEYS: readonly string[] = Array.from(
  { length: 12 },
  (_, n) => `book ${n}`,
);
/** Time in which a procedure must end, in ms. */
const LIMIT = 120_000;

/** A book keeps lines in the order in which they were written. */
export interface Book extends KeyedObject {
  /** Returns the token of the owner. */
  write(line: number): number;
  lines(): number[];
}

/** Returns the class of books for a base class, which may be that of a planted fault. */
export function bookOf(Base: typeof KeyedObject): ObjectClass<Book> {
  return class Book extends Base {
    write(line: number): number {
      this.store.append("line/", line);
      return this.token;
    }
    lines(): number[] {
      return this.store.list("line/");
    }
  };
}

export const Book: ObjectClass<Book> = bookOf(KeyedObject);

/** A run of a server. */
interface Server {
  readonly node: Node;
  readonly books: Objects<Book>;
  readonly log: Log;
}

/** A cluster whose servers keep their disks when they restart. */
export class Servers {
  readonly network: VirtualNetwork;
  readonly disks = new Map<string, Disk>();
  /** Options of the next starts, beside the storage. */
  options: ObjectsOptions = { voters: VOTERS };
  /** Creates the objects at the next starts. */
  create: (options: ObjectsOptions, node: Node) => Behaviour<Objects<Book>> = (
    options,
  ) => internalObjects(Book, options, { partitions: 12, calm: 1_000 });
  readonly #running = new Map<string, Server>();

  constructor(seed = 1) {
    this.network = new VirtualNetwork({ seed, latency: 2 });
  }

  /** Returns a running server. */
  get(id: string): Server {
    return this.#running.get(id) ?? fail(`"${id}" does not run`);
  }

  /** Starts servers, and does not wait until they are ready. */
  async launch(...ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      const machine = this.#machine(id);
      if (machine) machine.restart();
      else this.network.machine(id, { start: (one) => this.#run(one) });
    }
    const runs = (id: string): boolean => this.#running.has(id);
    await this.network.clock.passUntil(() => ids.every(runs));
  }

  /** Starts servers, and waits until all that run are ready. */
  async start(...ids: readonly string[]): Promise<void> {
    await this.launch(...ids);
    const all = [...this.#running.values()].map(({ books }) => books.ready);
    await this.settle(Promise.all(all), `the start of ${ids}`);
  }

  /** Stops servers cleanly, all at once. Resolves to the results of `drain`. */
  async drain(...ids: readonly string[]): Promise<readonly boolean[]> {
    const all = ids.map((id) => this.get(id).node.drain());
    const results = await this.settle(Promise.all(all), `the stop of ${ids}`);
    this.crash(...ids);
    return results;
  }

  crash(...ids: readonly string[]): void {
    for (const id of ids) {
      this.#machine(id)?.crash();
      this.#running.delete(id);
    }
  }

  /** Appends a line to all books. Resolves to the tokens of their owners. */
  write(id: string, line: number): Promise<number[]> {
    const { books } = this.get(id);
    const all = KEYS.map((key) => books.get(key).write(line));
    return this.settle(Promise.all(all), "a write");
  }

  /** Resolves to the lines of all books. */
  read(id: string): Promise<number[][]> {
    const { books } = this.get(id);
    const all = KEYS.map((key) => books.get(key).lines());
    return this.settle(Promise.all(all), "a read");
  }

  pass(time: number): Promise<unknown> {
    return this.network.clock.pass(time);
  }

  /** Lets time pass until a promise settles. Fails with the logs of all servers if that takes too long. */
  async settle<T>(promise: Promise<T>, what = "the call"): Promise<T> {
    const { clock } = this.network;
    const late = Promise.withResolvers<never>();
    const cancel = clock.after(LIMIT, () => {
      const lines = [...this.#running.values()]
        .flatMap(({ log }) => [...log.of("warn"), ...log.of("error")]);
      late.reject(new Error(`${what} does not end:\n${lines.join("\n")}`));
    });
    try {
      return await clock.settle(Promise.race([promise, late.promise]));
    } finally {
      cancel();
    }
  }

  #machine(id: string): VirtualMachine | undefined {
    return this.network.machines.find((machine) => machine.id === id);
  }

  async #run(machine: VirtualMachine): Promise<void> {
    const { id } = machine;
    const log = new Log();
    const node = new Node({ ...simulatedParts(machine), logger: log });
    await node.listen(`virtual://${id}`);
    await node.join(...VOTERS.map((other) => `virtual://${other}`));
    const disk = this.disks.get(id) ?? new Disk();
    this.disks.set(id, disk);
    const options = { ...this.options, storage: disk.attach(machine) };
    const books = node.use("books", this.create(options, node));
    this.#running.set(id, { node, books, log });
  }
}
