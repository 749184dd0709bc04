/** Servers that inherit their storage and voters, and are replaced one by one. */
import { assert, assertEquals } from "@std/assert";
import { memoryStorage, type Storage } from "../../storage/mod.ts";
import { passFor, START } from "../../tests/_support.ts";
import { incarnationsFrom, type Tested, World } from "../../tests/_world.ts";
import type { AnyEvents, NodeParts } from "../../types.ts";
import * as product from "../mod.ts";

export const VOTERS = ["n0", "n1", "n2"];
const KEYS = Array.from({ length: 40 }, (_, n) => `key ${n}`);

type Counts = product.Objects<product.KeyedObject & { add(): number }>;

/** All servers have the feature "old", and some have "new". */
export class Deploy extends World {
  readonly disks = new Map<string, Storage>();
  readonly #servers = new Map<string, Tested<AnyEvents>>();
  readonly #counts = new Map<string, Counts>();
  #runs = 0;
  #sum = 0;

  constructor(
    readonly ids = VOTERS,
    readonly options: product.ObjectsOptions = {},
    readonly code: typeof product = product,
  ) {
    super();
  }

  server(id: string): Tested<AnyEvents> {
    const server = this.#servers.get(id);
    assert(server);
    return server;
  }

  counts(id: string): Counts {
    const counts = this.#counts.get(id);
    assert(counts);
    return counts;
  }

  /** Starts servers together, and resolves once they are ready. */
  async start(
    ids: readonly string[],
    isNew = false,
    parts: Partial<NodeParts> = {},
  ): Promise<void> {
    const join = this.ids.map((id) => `memory://${id}`);
    const started = ids.map((id) => {
      const storage = this.disks.get(id) ?? memoryStorage();
      this.disks.set(id, storage);
      const incarnations = incarnationsFrom(START + 1_000 * ++this.#runs);
      const server = this.add(id, {
        storage,
        voters: VOTERS,
        incarnations,
        ...parts,
      });
      this.#servers.set(id, server);
      const { objects, KeyedObject } = this.code;
      server.node.use("old", objects(class extends KeyedObject {}));
      if (isNew) this.use(id);
      return server.node.start({ join });
    });
    await passFor(this.clock, Promise.all(started));
  }

  /** Adds the new feature to a server. */
  use(id: string): Counts {
    class Count extends this.code.KeyedObject {
      add(): number {
        const sum = (this.store.get<number>("sum") ?? 0) + 1;
        this.store.set("sum", sum);
        return sum;
      }
    }
    const counts = this.server(id).node.use(
      "new",
      this.code.objects(Count, this.options),
    );
    this.#counts.set(id, counts);
    return counts;
  }

  async stop(id: string): Promise<void> {
    assert(await passFor(this.clock, this.server(id).node.drain()));
  }

  async crash(id: string): Promise<void> {
    this.kill(id);
    await passFor(this.clock, this.server(id).node.close());
  }

  async replace(id: string, isNew: boolean): Promise<void> {
    await this.stop(id);
    await this.start([id], isNew);
  }

  /** Writes to all keys through a server, and checks that each has all earlier writes. */
  async write(id: string): Promise<void> {
    const sums = KEYS.map((key) => this.counts(id).get(key).add());
    const sum = ++this.#sum;
    assertEquals(
      await passFor(this.clock, Promise.all(sums)),
      KEYS.map(() => sum),
    );
  }
}
