/** Servers with labels in virtual time. A seed chooses the failures, deploys and writes, and `_model.ts` checks each search. */
import { assert, assertEquals, AssertionError } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { memoryRegisters } from "../../coordination/memory.ts";
import type { SchemaFault } from "../../database/_contents.ts";
import { MemoryDatabase } from "../../database/_memory.ts";
import { databaseStorage } from "../../database/connection.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { packRows, unpackRows } from "../../storage/packed.ts";
import { withRandomReads } from "../../storage/random_reads.ts";
import type { Storage } from "../../storage/types.ts";
import { pass, passFor, START } from "../../tests/_support.ts";
import { incarnationsFrom, type Tested, World } from "../../tests/_world.ts";
import type { AnyEvents } from "../../types.ts";
import type { AdminClient } from "../admin/client.ts";
import { SearchError, TimeoutError } from "../api/errors.ts";
import type { KeyedObject } from "../api/keyed_object.ts";
import type { InternalObjects } from "../built_in/internal_objects.ts";
import type { internalObjects } from "../objects.ts";
import { partitionOf } from "../placement/table.ts";
import { listAll } from "../replica/rows.ts";
import {
  type App,
  APPS,
  INVALID,
  KEYS,
  Model,
  optionsOf,
  type Value,
} from "./_model.ts";
import { labelRulesOf } from "./label_rules.ts";
import type { Where } from "./types.ts";

/** The code under test. */
export interface LabelParts {
  readonly KeyedObject: typeof KeyedObject;
  readonly internalObjects: typeof internalObjects;
  readonly AdminClient: typeof AdminClient;
}

const COMMON = [
  "restart",
  "crash",
  "deploy",
  "addIndex",
  "withoutLabels",
  "restore",
  "forget",
] as const;
const STEPS = {
  disks: [...COMMON, "lag", "fail", "move", "oldRelease", "oldFiles"],
  database: [...COMMON, "fail", "oldPrimary", "oldTable"],
} as const;

export type Step = typeof STEPS[keyof typeof STEPS][number];

export interface Script {
  readonly storage: keyof typeof STEPS;
  /** By default, a run takes all steps in a random order. */
  readonly steps?: readonly Step[];
  readonly schemaFault?: SchemaFault;
}

const IDS = ["n0", "n1", "n2", "n3"];
const NAME = "things";
const TIMES = {
  lease: 200,
  partitions: 6,
  away: 4_000,
  calm: 500,
  handoff: 300,
};

interface Server extends Tested<AnyEvents> {
  readonly app: App | null;
  readonly things: InternalObjects<KeyedObject & { put(value: Value): void }>;
}

/** Runs a seed, and rejects with its first failure. */
export async function runLabels(
  parts: LabelParts,
  seed: number,
  script: Script,
): Promise<void> {
  await using run = new Run(parts, seed, script);
  const taken: Step[] = [];
  try {
    await run.start(IDS, APPS.first);
    await run.write();
    for (
      const step of script.steps ?? run.shuffled<Step>(STEPS[script.storage])
    ) {
      taken.push(step);
      await run[step]();
      await run.settle();
    }
  } catch (cause) {
    throw new Error(
      `seed ${seed} on ${script.storage}, after ${taken}: ${cause}`,
      { cause },
    );
  }
}

class Run extends World {
  override readonly random: () => number;
  readonly #parts: LabelParts;
  readonly #database: MemoryDatabase | null;
  readonly #registers = memoryRegisters();
  readonly #disks = new Map(IDS.map((id) => [id, memoryStorage()]));
  /** Hosts whose commits fail, so that they fall behind. */
  readonly #full = new Set<string>();
  readonly #servers = new Map<string, Server>();
  readonly #model = new Model();
  #app: App = APPS.first;
  #starts = 0;

  constructor(
    parts: LabelParts,
    seed: number,
    { storage, schemaFault }: Script,
  ) {
    super();
    this.#parts = parts;
    this.random = seededRandom(seed);
    this.#database = storage === "database"
      ? new MemoryDatabase(this.clock, 1 + this.#below(30))
      : null;
    if (schemaFault) this.#database?.faults.add(schemaFault);
  }

  // The steps. Each starts and ends with all servers in one version.

  /** Restarts some servers at once, or all. No search rejects, and nothing is relabelled. */
  async restart(isCrash = false): Promise<void> {
    const ids = this.shuffled(IDS).slice(
      0,
      this.random() < 0.7 ? 1 : IDS.length,
    );
    const before = new Map(
      this.#all.map((one) => [one, one.things.counters.relabelled]),
    );
    await this.#stop(ids, isCrash);
    if (this.#all.length > 0) await this.write("all");
    await this.start(ids, this.#app);
    await this.write("all");
    await this.settle();
    for (const one of this.#all) {
      assertEquals(
        one.things.counters.relabelled,
        before.get(one) ?? 0,
        "a restart relabels",
      );
    }
  }

  crash(): Promise<void> {
    return this.restart(true);
  }

  /** Replaces one server after the other. Searches for the unchanged label go on. */
  async deploy(
    app: App = this.#app === APPS.second ? APPS.first : APPS.second,
    answered: Answered = "size",
  ): Promise<void> {
    for (const id of this.shuffled(IDS)) {
      await this.#stop([id], this.random() < 0.3);
      await this.start([id], app);
      await this.#wait(this.#search(answered));
      await pass(this.clock, 2_000 * this.random());
      await this.write(answered);
    }
    this.#app = app;
  }

  async addIndex(): Promise<void> {
    await this.#replaceAll(APPS.first);
    await this.deploy(APPS.indexed, "all");
  }

  /** Lets a server without labels take over partitions, and write to them. */
  async withoutLabels(): Promise<void> {
    const ids = [this.#busiest];
    await this.#stop(ids);
    await this.start(ids, null);
    await pass(this.clock, 3_000);
    await this.write("none");
    await this.#wait(this.#search("none"));
    await this.#stop(ids, this.random() < 0.5);
    await this.start(ids, this.#app);
  }

  /** Changes the function without a new version. The samples must notice that. */
  async forget(): Promise<void> {
    await this.#replaceAll(APPS.first);
    await this.#replaceAll(APPS.forgetful);
    assert(this.#all.some(hasOutdatedLabels), "no warning of outdated labels");
    await this.#replaceAll(APPS.second);
  }

  /** Restores a backup that has no labels. */
  async restore(): Promise<void> {
    const admin = await this.#wait(this.#parts.AdminClient.of(this.#any.node));
    const [feature] = await this.#wait(admin.features());
    assert(feature);
    const freeze = { stage: "loading", id: `${this.random()}` } as const;
    const frozen = await this.#wait(admin.setFreeze(feature, freeze));
    await this.#wait(Promise.all(KEYS.map((key) => {
      const value = this.#below(30);
      const rows = new Map([[
        "value",
        admin.scope.codec.encode(value).slice(),
      ]]);
      const task = {
        kind: "import",
        freeze,
        entries: [{ key, alarm: 0, rows }],
      } as const;
      return this.#model.write(
        key,
        value,
        admin.run(frozen, partitionOf(key, TIMES.partitions), task),
      );
    })));
    await this.#wait(admin.setFreeze(frozen, null));
    await this.#wait(this.#search("none"));
  }

  /** Lets a replica miss writes, and then answer searches. */
  async lag(): Promise<void> {
    const id = this.#any.node.id;
    this.#full.add(id);
    await this.write("all");
    await this.#wait(this.#search("all"));
    this.cut(id);
    await this.#wait(
      this.#search("none", this.#all.filter(({ node }) => node.id === id)),
    );
    this.#full.clear();
    await this.#stop([id], true);
    await this.start([id], this.#app);
  }

  /** Lets the function throw for a key. A replica then misses the repair. */
  async fail(): Promise<void> {
    const { node: { id }, things } = this.#any;
    const put = (value: Value): Promise<void> =>
      this.#wait(this.#model.write("0", value, things.get("0").put(value)));
    await put(INVALID);
    await this.#wait(this.#search("none"));
    this.#full.add(id);
    await put(1);
    await this.#wait(this.#search("all"));
    this.#full.clear();
  }

  /** Stops a host until its replicas have moved. It comes back with outdated ones, which then move back. */
  async move(): Promise<void> {
    const ids = [this.#any.node.id];
    await this.#stop(ids, true);
    for (let round = 0; round < 6; round++) {
      if (round === 4) await this.start(ids, this.#app);
      await this.write("all");
      await pass(this.clock, 1_500);
    }
  }

  /** Leaves the disks as replicas of 0.6.0 would: with old entries, and a journal of that release. */
  async oldRelease(): Promise<void> {
    await this.#withOldRows("l", () => this.write("all"));
    for (const disk of this.#disks.values()) {
      const table = await withRandomReads(
        await disk.open({ cluster: "test", name: NAME }),
      );
      const [checkpoint] = await table.get(["j"]);
      assert(checkpoint);
      const value = packRows(
        unpackRows(checkpoint.slice()).map(({ key }) => ({ key, value: null })),
      );
      await table.commit([{ key: "j", value }]);
      await table.close();
    }
    await this.start(IDS, this.#app);
    await this.#wait(this.#search("none"));
  }

  /** Restores files from before a deploy, while the table is from after it. */
  async oldFiles(): Promise<void> {
    await this.#withOldRows(
      "",
      () =>
        this.#replaceAll(this.#app === APPS.second ? APPS.first : APPS.second),
    );
    await this.start(IDS, this.#app, true);
    await this.settle();
    await this.#replaceAll(this.#app);
  }

  /** Leaves a web server at an old primary, while the others write to the new one. */
  async oldPrimary(): Promise<void> {
    const database = this.#database;
    assert(database);
    const web = await this.#isolatedWeb();
    database.atOldPrimary.set("web", database.contents);
    database.contents = database.contents.copy();
    await this.write("all");
    await this.#wait(this.#search("none", [web]));
    database.atOldPrimary.clear();
    await this.#wait(web.node.close());
  }

  /** Deploys while a web server is cut off. That then reaches the database, but has received no new table. */
  async oldTable(): Promise<void> {
    const web = await this.#isolatedWeb();
    this.#database?.cutOff.add("web");
    await pass(this.clock, 10_000);
    await this.#replaceAll(
      this.#app === APPS.second ? APPS.first : APPS.second,
    );
    this.#database?.cutOff.delete("web");
    await this.#wait(this.#search("size", [web]));
    await this.#wait(web.node.close());
  }

  // Their parts.

  async start(
    ids: readonly string[],
    app: App | null,
    acceptLoss = false,
  ): Promise<void> {
    const { KeyedObject, internalObjects } = this.#parts;
    class Thing extends KeyedObject {
      put(value: Value): void {
        if (value === null) this.store.clear();
        else this.store.set("value", value);
      }
    }
    const rules = app && labelRulesOf(optionsOf(app));
    const options = {
      idle: 1_000,
      acceptLoss,
      ...!this.#database && { registers: this.#registers, copies: 3 },
    };
    await this.#wait(Promise.all(ids.map((id) => {
      this.#database?.cutOff.delete(id);
      const incarnations = incarnationsFrom(START + 1_000 * ++this.#starts);
      const server = this.add(id, {
        storage: this.#storageOf(id),
        incarnations,
      });
      const things = server.node.use(
        NAME,
        internalObjects(Thing, options, TIMES, undefined, rules),
      );
      this.#servers.set(id, { ...server, app, things });
      return server.node.start({
        listen: `memory://${id}`,
        join: IDS.map((one) => `memory://${one}`),
      });
    })));
  }

  /** Writes most keys, beside searches. */
  async write(answered: Answered = "all"): Promise<void> {
    const writes = KEYS.filter(() => this.random() < 0.7).map((key) => {
      const value = this.random() < 0.2 ? null : this.#below(30);
      return this.#model.write(
        key,
        value,
        this.#any.things.get(key).put(value),
      );
    });
    await this.#wait(
      Promise.all([...writes, this.#search(answered, [this.#any])]),
    );
  }

  /** Lets the relabelling finish. All searches must then be answered. */
  async settle(): Promise<void> {
    await pass(this.clock, 3_000);
    await this.#wait(this.#search("all"));
    assert(
      this.#app === APPS.forgetful || !this.#all.some(hasOutdatedLabels),
      "a mark was wrong",
    );
  }

  shuffled<T>(items: readonly T[]): T[] {
    const left = [...items];
    return items.flatMap(() => left.splice(this.#below(left.length), 1));
  }

  async #search(answered: Answered, servers = this.#all): Promise<void> {
    await Promise.all(servers.flatMap(({ things, app }) => {
      if (!app) return [];
      const all = app.of(this.#below(30));
      const wheres: Where[] = [
        all,
        { size: this.#below(2) },
        { color: this.#below(3) },
      ];
      return wheres.map((where, i) =>
        this.#model.check(things, app, where, 2 + this.#below(6)).catch(
          (error) => {
            if (
              !(error instanceof SearchError || error instanceof TimeoutError)
            ) throw error;
            if (answered === "all" || answered === "size" && i === 1) {
              throw new AssertionError(`a search rejects: ${error.message}`);
            }
          },
        )
      );
    }));
  }

  async #stop(ids: readonly string[], isCrash = false): Promise<void> {
    await this.#wait(Promise.all(ids.map((id) => {
      const node = this.#servers.get(id)?.node;
      this.#servers.delete(id);
      if (!isCrash) return node?.drain();
      this.kill(id);
      this.#database?.cutOff.add(id);
      this.#database?.disconnect(id);
      return node?.close();
    })));
  }

  async #replaceAll(app: App): Promise<void> {
    await this.#stop(IDS);
    await this.start(IDS, this.#app = app);
    await this.settle();
  }

  /** Stops all servers after some work, and resets the rows with a prefix to their state before it. */
  async #withOldRows(prefix: string, work: () => Promise<void>): Promise<void> {
    const open = async (disk: Storage) =>
      await withRandomReads(await disk.open({ cluster: "test", name: NAME }));
    await this.#stop(IDS);
    const saved = await Promise.all(
      Array.from(this.#disks.values(), async (disk) => {
        const table = await open(disk);
        return {
          disk,
          rows: await listAll(table, prefix).finally(() => table.close()),
        };
      }),
    );
    await this.start(IDS, this.#app);
    await work();
    await this.#stop(IDS);
    for (const { disk, rows } of saved) {
      const table = await open(disk);
      await table.commit(
        (await listAll(table, prefix)).map(({ key }) => ({ key, value: null })),
      );
      await table.commit(rows);
      await table.close();
    }
  }

  async #isolatedWeb(): Promise<Server> {
    await this.start(["web"], this.#app);
    await this.settle();
    const web = this.#servers.get("web");
    assert(web);
    this.#servers.delete("web");
    this.cut("web");
    return web;
  }

  /** A disk gets a journal, and its commits take time. */
  #storageOf(id: string): Storage {
    const [database, disk] = [this.#database, this.#disks.get(id)];
    if (database) {
      return databaseStorage(
        "test",
        (context) => database.connect(context),
        !disk,
      );
    }
    assert(disk);
    return {
      open: async (identity) => {
        const table = await disk.open(identity);
        return {
          read: () => table.read(),
          close: () => table.close(),
          commit: async (rows) => {
            await new Promise<void>((done) =>
              this.clock.after(this.#below(10), done)
            );
            if (this.#full.has(id)) throw new Error("the disk is full");
            await table.commit(rows);
          },
        };
      },
    };
  }

  get #all(): Server[] {
    return [...this.#servers.values()];
  }

  get #any(): Server {
    const [server] = this.shuffled(this.#all);
    assert(server);
    return server;
  }

  get #busiest(): string {
    const owned = ({ things }: Server): number =>
      things.counters.ownedPartitions;
    return this.#all.reduce((a, b) => owned(b) > owned(a) ? b : a).node.id;
  }

  #below(end: number): number {
    return Math.floor(end * this.random());
  }

  #wait<T>(promise: Promise<T>): Promise<T> {
    return passFor(this.clock, promise, 120_000);
  }
}

/** The searches that must not reject. */
type Answered = "all" | "size" | "none";

function hasOutdatedLabels({ log }: Server): boolean {
  return log.of("warn").some((line) => line.includes("had outdated labels"));
}
