/** A backup has the cluster as of one moment, or says that it has not. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import pg from "pg";
import postgresJs from "postgres";
import { createNode, type Node } from "@devts/devts";
import { sqlite } from "@devts/devts/storage/sqlite";
import { coordination } from "@devts/node/coordination";
import { KeyedObject, objects } from "@devts/node/objects";
import { backupServiceOf } from "@devts/node/objects/internal";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { eventually } from "../../node/tests/_support.ts";
import { jobs } from "../jobs/mod.ts";
import {
  PgBouncer,
  PGBOUNCER_BIN,
  Postgres,
  POSTGRES_BIN,
  sql,
} from "../postgres/_server.ts";
import { postgres } from "../postgres/mod.ts";
import { topic } from "../topics/mod.ts";
import { workflow } from "../workflows/mod.ts";
import { Cluster } from "./_clusters.ts";
import { MemoryFile } from "./_memory_file.ts";
import { backupWith } from "./backup.ts";
import { DISK, type Files } from "./files.ts";
import { unfreeze } from "./freeze.ts";
import { restoreWith } from "./restore.ts";

const ALARM = Date.UTC(2100, 0, 1);
const KEYS = Array.from({ length: 30 }, (_, n) => `key\0${n}`);

class Wallet extends KeyedObject {
  /** Stores a note of 300 KB for each of `notes`. */
  add(cents: number, notes = 0): number {
    const balance = (this.store.get<number>("balance") ?? 0) + cents;
    this.store.set("balance", balance);
    for (let i = 0; i < notes; i++) this.store.append("n/", "x".repeat(3e5));
    this.setAlarm(ALARM + balance);
    return balance;
  }
  payOut(): number {
    const cents = this.store.get<number>("balance") ?? 0;
    this.store.clear();
    this.setAlarm(null);
    return cents;
  }
  state(): unknown[] {
    const { store } = this;
    return [store.get("balance"), store.list("n/").length, this.alarm];
  }
  override onAlarm(): void {}
}

/** Nodes, and a folder for their files. */
class Site extends AsyncDisposableStack {
  readonly folder = this.adopt(
    Deno.makeTempDirSync(),
    (folder) => Deno.remove(folder, { recursive: true }),
  );
  readonly file = `${this.folder}/backup`;

  async start<T>(
    storage: Storage | undefined,
    use: (node: Node) => T,
    join: readonly string[] = [],
  ): Promise<T & { readonly node: Node }> {
    const node = this.use(
      createNode({ cluster: "shop", storage, logLevel: "none" }),
    );
    const features = use(node);
    await node.start({ listen: "tcp://127.0.0.1:0", join });
    return { ...features, node };
  }

  /** Resolves to the warnings of a backup. `meanwhile` runs before each file gets its first byte. */
  async backUp(
    node: Node,
    meanwhile: () => unknown = () => {},
    files: Files = DISK,
  ): Promise<readonly string[] | undefined> {
    const create: Files["create"] = async (path) => {
      const sink = await files.create(path);
      const append = sink.append.bind(sink);
      sink.append = async (parts) => {
        if (sink.size === 0) await meanwhile();
        await append(parts);
      };
      return sink;
    };
    return (await backupWith({ ...DISK, create }, node, this.file, {}))
      .warnings;
  }

  async restore<T>(use: (node: Node) => T): Promise<T> {
    const target = await this.start(memoryStorage(), use);
    await restoreWith(DISK, target.node, this.file, {});
    return target;
  }
}

const useWallets = (node: Node) => ({
  wallets: node.use("wallets", objects(Wallet)),
});
const useOthers = (node: Node) => ({
  mails: node.use("mails", jobs<number>()),
  events: node.use("events", topic<number>()),
  one: node.use("one", coordination()),
});
const useAll = (node: Node) => ({ ...useWallets(node), ...useOthers(node) });
type Features = ReturnType<typeof useAll>;

/** Changes every feature. */
async function write(
  { wallets, mails, events, one }: Features,
  n: number,
): Promise<void> {
  await Promise.all(KEYS.map((key) => wallets.get(key).add(n)));
  await wallets.get("large").add(n, 8);
  await wallets.get("emptied").add(100);
  await wallets.get("emptied", { idempotencyKey: `out ${n}` }).payOut();
  await mails.add(n, { id: `mail ${n}` });
  await events.publish(n);
  await one.add("sum", n);
  await one.once(`migration ${n}`, () => {});
}

/** Checks that a backup has the writes before it, and none of those during it. */
async function checkSnapshot(
  site: Site,
  node: Node,
  source: Features,
): Promise<void> {
  await write(source, 1);
  assertEquals(await site.backUp(node, () => write(source, 2)), undefined);
  const { wallets, mails, events, one } = await site.restore(useAll);
  for (const key of KEYS) {
    assertEquals(await wallets.get(key).state(), [1, 0, ALARM + 1]);
  }
  assertEquals(await wallets.get("large").state(), [1, 8, ALARM + 1]);
  const payOut = (idempotencyKey: string): Promise<number> =>
    wallets.get("emptied", { idempotencyKey }).payOut();
  assertEquals([await payOut("out 1"), await payOut("out 2")], [100, 0]);
  assertEquals(await Array.fromAsync(mails.list("waiting"), (job) => job.id), [
    "mail 1",
  ]);
  assertEquals((await events.stats()).end, 1);
  assertEquals((await one.get("sum")).value, 1);
  const migrate = (n: number) => one.once(`migration ${n}`, () => {});
  assertEquals([await migrate(1), await migrate(2)], [false, true]);
}

for (const kind of ["memory", "SQLite"]) {
  Deno.test(`a backup is a snapshot in ${kind}, also through a script`, async () => {
    await using site = new Site();
    const storage = kind === "memory"
      ? memoryStorage()
      : sqlite(`${site.folder}/shop.db`);
    const server = await site.start(storage, useAll);
    const script = await site.start(undefined, useAll, server.node.addresses);
    await checkSnapshot(site, script.node, script);
  });
}

Deno.test("a backup starts again if a copy of the SQLite file ends its snapshot", async () => {
  await using site = new Site();
  const path = `${site.folder}/shop.db`;
  const { node, wallets } = await site.start(sqlite(path), useWallets);
  await site.backUp(node, async () => {
    if (await wallets.get("ada").add(1) === 1) await Deno.readFile(path);
  });
  const balance = Number((await wallets.get("ada").state())[0]);
  // Only Linux reports the lost lock.
  if (Deno.build.os === "linux") assertEquals(balance, 2);
  const restored = await site.restore(useWallets);
  assertEquals(await restored.wallets.get("ada").add(1), balance);
});

Deno.test("a restored run repeats a running step at once, and waits for no process of the backup", async () => {
  const [source, target] = [new Cluster(["a"]), new Cluster(["b"])];
  let attempts = 0;
  const serve = async (cluster: Cluster, id: string) => {
    cluster.parts = (one) => one === id ? { storage: memoryStorage() } : {};
    await cluster.start(id);
    const load = () => ++attempts === 1 ? new Promise<never>(() => {}) : "done";
    const runs = cluster.server.node.use(
      "runs",
      workflow((step, _: null) => step.do("load", load)),
    );
    await cluster.settle(runs.ready);
    return runs;
  };
  const file = new MemoryFile();
  await source.settle((await serve(source, "a")).start(null, { id: "one" }));
  await source.network.clock.passUntil(() => attempts === 1);
  await source.backup(file);
  const runs = await serve(target, "b");
  await target.restore(file);
  await target.pass(5_000);
  assertEquals((await target.settle(runs.get("one")))?.result, "done");
});

for (const end of ["unfreeze", "drain"]) {
  Deno.test(`a freeze aborts the running steps, and ${end} does not wait for them`, async () => {
    const cluster = new Cluster(["a"]);
    cluster.parts = (id) => id === "a" ? { storage: memoryStorage() } : {};
    await cluster.start("a");
    const { node } = cluster.server;
    const signals: AbortSignal[] = [];
    const runs = node.use(
      "runs",
      workflow((step, _: null) =>
        step.do(
          "load",
          ({ signal }) =>
            signals.push(signal) === 1 ? new Promise<never>(() => {}) : "done",
        )
      ),
    );
    await cluster.settle(runs.ready);
    await cluster.settle(runs.start(null, { id: "one" }));
    await cluster.network.clock.passUntil(() => signals.length === 1);
    await cluster.backup(new MemoryFile(), { freeze: true });
    assertMatch(String(signals[0]?.reason), /is frozen/);
    if (end === "drain") {
      return assertEquals(
        await cluster.settle(node.drain({ timeout: 5_000 })),
        true,
      );
    }
    await cluster.pass(60_000);
    await cluster.operate(unfreeze);
    await cluster.pass(5_000);
    assertEquals((await cluster.settle(runs.get("one")))?.result, "done");
  });
}

Deno.test("a snapshot lasts while it is renewed, and then ends by itself", async () => {
  const cluster = new Cluster(["solo"]);
  cluster.parts = (id) => id === "solo" ? { storage: memoryStorage() } : {};
  await cluster.start("solo");
  const { scope } = cluster.server.node
    .use("tool", (own) => backupServiceOf(own).snapshots);
  const request = { id: "one", names: ["books"], token: null };
  await cluster.settle(scope.request("solo", "snapshot", request));
  const renewAfter = async (time: number): Promise<string | null> => {
    await cluster.pass(time);
    return await cluster.settle(scope.request("solo", "renew", "one"));
  };
  assertEquals(
    [await renewAfter(50_000), await renewAfter(50_000)],
    [null, null],
  );
  assertMatch(String(await renewAfter(61_000)), /no renewal/);
});

Deno.test("a backup of a storage without snapshots names --freeze, and one with it does not", async () => {
  const cluster = await Cluster.of("a", "b", "c");
  const { warnings } = await cluster.backup(new MemoryFile());
  assertMatch(
    String(warnings),
    /no snapshot, as "books" is in a storage without snapshots\..*--freeze/,
  );
  const frozen = await cluster.backup(new MemoryFile(), { freeze: true });
  assertEquals(frozen.warnings, undefined);
});

Deno.test("a backup of two SQLite files is a snapshot of both", async () => {
  await using site = new Site();
  const use = (storage?: Storage) => (node: Node) => ({
    ...useOthers(node),
    wallets: node.use("wallets", objects(Wallet, storage && { storage })),
  });
  const source = await site.start(
    sqlite(`${site.folder}/one.db`),
    use(sqlite(`${site.folder}/other.db`)),
  );
  await checkSnapshot(site, source.node, source);
});

Deno.test({
  name: "a backup of PostgreSQL",
  ignore: POSTGRES_BIN === undefined,
}, async (test) => {
  await using database = await Postgres.start();
  const { url } = database;
  const IDLE = "from pg_stat_activity where state = 'idle in transaction'";
  const holders = async (): Promise<number> =>
    (await sql(url, `select ${IDLE}`)).length;

  await test.step({
    name: "is a snapshot of servers with different features, behind PgBouncer",
    ignore: PGBOUNCER_BIN === undefined,
    async fn() {
      await using pooler = await PgBouncer.start(database);
      await using site = new Site();
      const storage = () => postgres(pooler.url, { schema: "pooled" });
      const first = await site.start(storage(), useWallets);
      const second = await site.start(storage(), useOthers);
      await checkSnapshot(site, first.node, { ...first, ...second });
      await eventually(async () => await holders() === 0);
    },
  });

  for (const schema of ["pg", "js"]) {
    await test.step(`is a snapshot through a pool of the application: ${schema}`, async () => {
      await using site = new Site();
      const pool = schema === "pg"
        ? new pg.Pool({ connectionString: url })
        : postgresJs(url);
      site.defer(() => pool.end());
      const storage = postgres(pool, { schema: `pool_${schema}` });
      const server = await site.start(storage, useAll);
      await checkSnapshot(site, server.node, server);
      await eventually(async () => await holders() === 0);
    });
  }

  await test.step("has each row of the outbox once, also one that was taken and not yet deleted", async () => {
    await using site = new Site();
    const use = (node: Node) => ({
      ...useOthers(node),
      runs: node.use("runs", workflow((_, n: number) => Promise.resolve(n))),
    });
    const source = await site.start(postgres(url, { schema: "box" }), use);
    const numbers = Array.from({ length: 700 }, (_, n) => n);
    const add = (from: number, to: number): Promise<unknown> =>
      sql(
        url,
        `select box.publish('shop', 'events', to_jsonb(n)), box.add_job('shop', 'mails', to_jsonb(n), key => 'ada'),
          case when n % 100 = 0 then box.add_job('shop', 'runs', to_jsonb(n), id => n::text) end
        from generate_series(${from}, ${to}) n`,
      );
    await sql(
      url,
      `create function box.stay() returns trigger language plpgsql as $$ begin raise 'it stays'; end $$;
      create trigger stay before delete on box.outbox for each row execute function box.stay()`,
    );
    await add(0, 699);
    await eventually(async () =>
      (await sql(url, "select from box.rows where slot = 'doutbox'")).length >=
      2
    );
    assertEquals(
      await site.backUp(source.node, () => add(700, 800)),
      undefined,
    );
    const { events, mails, runs } = await site.restore(use);
    assertEquals(await events.publish(-1), numbers.length);
    const processed: number[] = [];
    mails.work((n) => void processed.push(n));
    await mails.add(-1, { key: "ada" });
    await eventually(() => processed.includes(-1));
    assertEquals(processed, [...numbers, -1]);
    assertEquals([await runs.result("0"), await runs.result("600")], [0, 600]);
    assertEquals(await runs.get("700"), null);
  });

  await test.step("starts again after it has lost its snapshot, unless it writes to a pipe", async () => {
    await using site = new Site();
    const storage = postgres(url, { schema: "lost" });
    const { node, wallets } = await site.start(storage, useWallets);
    const lose = async (): Promise<void> => {
      if (await wallets.get("ada").add(1) % 2 === 0) return;
      await sql(url, `select pg_terminate_backend(pid) ${IDLE}`);
    };
    assertEquals(await site.backUp(node, lose), undefined);
    const restored = await site.restore(useWallets);
    assertEquals((await restored.wallets.get("ada").state())[0], 1);
    await assertRejects(
      () => site.backUp(node, lose, new MemoryFile()),
      Error,
      "has lost the snapshot",
    );
  });

  await test.step("names --freeze with two databases, and with a single connection", async () => {
    await using site = new Site();
    await sql(url, "create database other");
    const first = await site.start(postgres(url), useWallets);
    const other = postgres(database.urlOf("other"));
    await site.start(other, useOthers, first.node.addresses);
    assertMatch(
      String(await site.backUp(first.node)),
      /"wallets" is in another storage.*--freeze/,
    );
    const pool = new pg.Pool({ connectionString: url, max: 1 });
    site.defer(() => pool.end());
    const single = await site.start(postgres(pool, { schema: "one" }), useAll);
    assertMatch(
      String(await site.backUp(single.node)),
      /has a single connection.*--freeze/,
    );
    await eventually(async () => await holders() === 0);
  });
});
