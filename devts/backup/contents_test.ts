/** A backup that succeeds is complete. */
import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { map } from "@devts/devts/state";
import { sqlite } from "@devts/devts/storage/sqlite";
import {
  coordination,
  memoryRegisters,
  type Registers,
} from "@devts/node/coordination";
import { KeyedObject, objects } from "@devts/node/objects";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { memory } from "@devts/transport/memory";
import { eventually } from "../../node/tests/_support.ts";
import { jobs } from "../jobs/mod.ts";
import { jobsWith } from "../jobs/jobs.ts";
import { TINY } from "../jobs/tests/_database_cluster.ts";
import { TestDatabase } from "../postgres/_database.ts";
import { postgres } from "../postgres/mod.ts";
import { rateLimit } from "../rate_limit/mod.ts";
import { backup, restore } from "./mod.ts";

class Price extends KeyedObject {
  times(factor: number): number {
    const price = (this.store.get<number>("price") ?? 3) * factor;
    this.store.set("price", price);
    return price;
  }
}

/** A folder for files, and nodes that close with the test. */
class Site implements AsyncDisposable {
  readonly #stack = new AsyncDisposableStack();
  readonly #transport = memory();
  readonly #folder = Deno.makeTempDirSync();
  readonly file = `${this.#folder}/shop.devts`;

  /** Starts a server with prices, and with what `use` adds. */
  server<T extends object>(storage: Storage, use: (node: Node) => T) {
    return this.bare(
      storage,
      (node) => ({ prices: node.use("prices", objects(Price)), ...use(node) }),
    );
  }

  /** Starts a server with only what `use` adds. */
  async bare<T extends object>(storage: Storage, use: (node: Node) => T) {
    const options = { cluster: "shop", storage, transport: this.#transport };
    const node = this.#stack.use(createNode({ ...options, logLevel: "none" }));
    const features = use(node);
    await node.start();
    return { node, ...features };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
    await Deno.remove(this.#folder, { recursive: true });
  }
}

const nothing = (): object => ({});
const agreeing = (node: Node) => ({ one: node.use("one", coordination()) });
const mailing = (node: Node) => ({ mails: node.use("mails", jobs<string>()) });

Deno.test("a backup of SQLite names each stored feature that no server has, except those that no backup saves", async () => {
  await using site = new Site();
  const storage = sqlite(`${site.file}.db`);
  const old = await site.server(storage, (node) => ({
    ...agreeing(node),
    ...mailing(node),
    cart: node.use("cart", map<number>({ storage })),
    logins: node.use(
      "logins",
      rateLimit({ limit: 5, window: 60_000, storage }),
    ),
    unused: node.use("unused", objects(Price)),
    locks: node.use("locks", coordination()),
  }));
  await old.one.add("invoice", 1);
  await old.mails.add("ada");
  await old.cart.set("0", 1, { durability: "fsync" });
  await old.logins.take("ada");
  await backup(old.node, `${site.file}.all`);
  await old.node.close();
  const { node } = await site.server(storage, nothing);
  await assertRejects(
    () => backup(node, site.file),
    Error,
    'the file of a server has "mails/jobs", "one", which no running server has',
  );
  const skip = ["mails/jobs", "one"];
  assertEquals((await backup(node, site.file, { skip })).warnings, undefined);
});

Deno.test("the marks of once and the values of a coordination move with the data", async () => {
  await using site = new Site();
  const old = await site.server(memoryStorage(), agreeing);
  await old.one.once("first", () => old.prices.get("tea").times(1));
  await old.one.add("invoice", 41);
  // More than a page.
  const keys = Array.from({ length: 30 }, (_, n) => `long ${n}`);
  for (const key of keys) await old.one.set(key, key.padEnd(2_000));
  await using _ = await old.one.lock("stays here");
  const { features } = await backup(old.node, site.file);
  assertEquals(features, [
    { name: "prices", keys: 1 },
    { name: "one", keys: 32 },
  ]);

  const next = await site.server(memoryStorage(), agreeing);
  await next.one.set("invoice", 1);
  await next.one.set("schema", 2);
  await restore(next.node, site.file);
  assertEquals(await next.one.once("first", () => {}), false);
  assertEquals(await next.one.add("invoice", 1), 42);
  assertEquals((await next.one.get("schema")).value, undefined);
  for (const key of keys) {
    assertEquals((await next.one.get(key)).value, key.padEnd(2_000));
  }
  await (await next.one.lock("stays here")).release();
});

for (
  const [what, use] of Object.entries({ "with": agreeing, "without": nothing })
) {
  Deno.test(`a migration that has run before a restore runs again on the data of a release ${what} a coordination`, async () => {
    await using site = new Site();
    const old = await site.server(memoryStorage(), use);
    await old.prices.get("tea").times(1);
    await backup(old.node, site.file);
    const { node, one, prices } = await site.server(memoryStorage(), agreeing);
    const migrate = (): Promise<boolean> =>
      one.once("prices in cents", async () => {
        for await (const key of prices.keys()) await prices.get(key).times(100);
      });
    await migrate();
    await restore(node, site.file);
    assertEquals([await migrate(), await migrate()], [true, false]);
    assertEquals(await prices.get("tea").times(1), 300);
  });
}

Deno.test("a restore beside other data leaves a coordination alone that the file lacks", async () => {
  await using site = new Site();
  await backup((await site.server(memoryStorage(), nothing)).node, site.file);
  const next = await site.server(
    memoryStorage(),
    (node) => ({ ...agreeing(node), ...mailing(node) }),
  );
  await next.one.once("welcome", () => next.mails.add("ada"));
  await restore(next.node, site.file);
  assertEquals(await next.one.once("welcome", () => {}), false);
});

Deno.test("a backup replaces none that has more features, unless they are skipped", async () => {
  await using site = new Site();
  const whole = await site.server(memoryStorage(), mailing);
  await backup(whole.node, site.file);
  const before = await Deno.readFile(site.file);
  const { node } = await site.server(memoryStorage(), nothing);
  await assertRejects(
    () => backup(node, site.file),
    Error,
    'it would replace has "mails/jobs"',
  );
  assertEquals(await Deno.readFile(site.file), before);
  const { features } = await backup(node, site.file, { skip: ["mails/jobs"] });
  assertEquals(features.map(({ name }) => name), ["prices"]);
});

Deno.test("a backup fails while the tier with a feature of the database is down", async () => {
  await using database = await TestDatabase.start();
  await using site = new Site();
  const storage = (): Storage => postgres(database.source);
  const web = await site.server(storage(), nothing);
  const worker = await site.server(storage(), (node) => ({
    ...agreeing(node),
    ...mailing(node),
    limit: node.use(
      "limit",
      rateLimit({ limit: 5, window: 3_600_000, storage: storage() }),
    ),
    unused: node.use("unused", objects(Price)),
  }));
  await worker.mails.add("ada");
  await worker.one.set("invoice", 7);
  await worker.limit.take("ada");
  await web.node.ready({ members: 1 });
  const { features } = await backup(web.node, `${site.file}.first`);
  assertEquals(features.map(({ name }) => name), [
    "mails/jobs",
    "prices",
    "unused",
    "one",
  ]);
  await worker.node.drain();
  await assertRejects(
    () => backup(web.node, site.file),
    Error,
    'the database has "mails/jobs", "one", which no running server has. Start those servers, or leave that out with --skip mails/jobs,one',
  );
  await backup(web.node, site.file, { skip: ["mails/jobs", "one"] });
});

Deno.test("the jobs in the outbox are in the file, once and in order, and restore into any storage", async () => {
  await using database = await TestDatabase.start();
  await using site = new Site();
  const small = (node: Node) => ({
    mails: node.use("mails", jobs<string>({ maxJobs: 2 })),
  });
  const old = await site.server(postgres(database.source), small);
  const names = Array.from({ length: 600 }, (_, n) => `mail ${n}`);
  await old.mails.add("first", { id: "first", key: "ada" });
  await database.sql(
    "select devts.add_job('shop', 'mails', to_jsonb(name), id => name, key => 'ada') from unnest($1::text[]) name",
    [["first", ...names]],
  );
  await database.sql(`select devts.add_job('shop', 'mials', '"lost"')`);
  await assertRejects(
    () => backup(old.node, site.file),
    Error,
    'the database has "mials/jobs"',
  );
  await backup(old.node, site.file, { freeze: true, skip: ["mials/jobs"] });

  const next = await site.server(memoryStorage(), small);
  await restore(next.node, site.file);
  const processed: string[] = [];
  next.mails.work((name) => void processed.push(name));
  await next.mails.result(names.at(-1) ?? "");
  assertEquals(processed, ["first", ...names]);
});

Deno.test("the jobs in the outbox of a long queue follow its own, unless their ids are taken", async () => {
  await using database = await TestDatabase.start();
  await using site = new Site();
  const long = (node: Node) => ({
    mails: node.use("mails", jobsWith<string, void>({ maxJobs: 200 }, TINY)),
  });
  const old = await site.server(postgres(database.source), long);
  const names = Array.from({ length: 203 }, (_, n) => `mail ${n}`);
  await old.mails.addMany(
    names.slice(0, 200).map((id) => ({ id, data: id, key: "ada" })),
  );
  await database.sql(
    "select devts.add_job('shop', 'mails', to_jsonb(name), id => name, key => 'ada') from unnest($1::text[]) name",
    [[...names.slice(200), "mail 150"]],
  );
  await eventually(async () =>
    (await database.sql("select from devts.rows where slot = 'dcold'")).length >
    0
  );
  await backup(old.node, site.file);

  const next = await site.server(memoryStorage(), long);
  await restore(next.node, site.file);
  const processed: string[] = [];
  next.mails.work((name) => void processed.push(name));
  await next.mails.result("mail 202");
  assertEquals(processed, names);
});

Deno.test("a restore that skips a feature with data lowers no counter, and forgets no mark", async () => {
  await using site = new Site();
  const { node, one, mails } = await site.server(
    memoryStorage(),
    (node) => ({ ...agreeing(node), ...mailing(node) }),
  );
  await one.add("invoice", 1);
  await one.set("deleted", true);
  await backup(node, site.file);
  await one.set("deleted", undefined);
  await one.once(
    "bill",
    async () => mails.add(`${await one.add("invoice", 1)}`),
  );
  const { warnings } = await restore(node, site.file, {
    skip: ["mails/jobs"],
    overwrite: true,
  });
  assertStringIncludes(`${warnings}`, '"one" has kept its marks and values');
  assertEquals(await one.add("invoice", 1), 3);
  assertEquals(await one.once("bill", () => {}), false);
  assertEquals((await one.get("deleted")).value, true);
});

Deno.test("a cluster with nothing but a coordination is saved and restored", async () => {
  await using site = new Site();
  const old = await site.bare(memoryStorage(), agreeing);
  await old.one.add("invoice", 41);
  await backup(old.node, site.file, { freeze: true });
  const { node, one } = await site.bare(memoryStorage(), agreeing);
  await restore(node, site.file);
  assertEquals(await one.add("invoice", 1), 42);
  await assertRejects(() => restore(node, site.file), Error, '"one" has data');
  await restore(node, site.file, { overwrite: true });
  assertEquals(await one.add("invoice", 1), 42);
});

Deno.test("a server with nothing but a coordination knows which features of its database are down", async () => {
  await using database = await TestDatabase.start();
  await using site = new Site();
  const worker = await site.bare(postgres(database.source), mailing);
  await worker.mails.add("ada");
  await worker.node.drain();
  const { node } = await site.bare(postgres(database.source), agreeing);
  await assertRejects(
    () => backup(node, site.file),
    Error,
    'the database has "mails/jobs"',
  );
});

Deno.test("a backup warns of registers that cannot list their keys, and of a misspelled skip", async () => {
  await using site = new Site();
  const all = memoryRegisters();
  const registers: Registers = {
    ready: all.ready,
    read: (key) => all.read(key),
    change: (...args) => all.change(...args),
  };
  const { node, one } = await site.server(
    memoryStorage(),
    (node) => ({ one: node.use("one", coordination({ registers })) }),
  );
  await one.set("invoice", 7);
  const { warnings = [] } = await backup(node, site.file, { skip: ["pirces"] });
  assertEquals(warnings.map((text) => text.split(/[,:]/)[0]), [
    'The backup lacks "one"',
    'There is no "pirces" to skip',
  ]);
  await restore(node, site.file);
  assertEquals((await one.get("invoice")).value, 7);
});
