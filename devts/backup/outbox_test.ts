/** A backup has each row of PostgreSQL's outbox once and in order, although pumps move rows while it reads. */
import { assertEquals, assertLess } from "@std/assert";
import pg from "pg";
import { createNode, type Node } from "@devts/devts";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { memory } from "@devts/transport/memory";
import { eventually } from "../../node/tests/_support.ts";
import { jobs } from "../jobs/mod.ts";
import { TestDatabase } from "../postgres/_database.ts";
import { POSTGRES_BIN } from "../postgres/_server.ts";
import { postgres } from "../postgres/mod.ts";
import { topic } from "../topics/mod.ts";
import { workflow } from "../workflows/mod.ts";
import { MemoryFile } from "./_memory_file.ts";
import { backupWith } from "./backup.ts";
import { restoreWith } from "./restore.ts";

/** They fill four pages of the outbox. */
const NUMBERS = Array.from({ length: 1_600 }, (_, n) => n);

/** A server on a schema whose pump is stopped, and one in memory. */
class Move<T> extends AsyncDisposableStack {
  readonly #file = new MemoryFile();
  readonly #schema: string;
  readonly #pool: pg.Pool;
  readonly #feature: (node: Node) => T;
  /** Number of the statements with which the pump may still move rows. */
  #steps = 0;
  #afterRead = (): unknown => null;

  constructor(database: TestDatabase, feature: (node: Node) => T) {
    super();
    this.#schema = database.newSchema();
    this.#feature = feature;
    const pool = new pg.Pool({ connectionString: String(database.source) });
    this.#pool = this.adopt(pool, (pool) => pool.end());
  }

  startSource(): Promise<{ node: Node; feature: T }> {
    const query = async (text: string, values: string[] = []) => {
      const isRead = values[0] === "read_outbox";
      if (values[0] === "take_outbox" && !isRead && this.#steps <= 0) {
        throw new Error("the pump is stopped");
      }
      if (values[0] === "take_outbox" && !isRead) this.#steps--;
      const result = await this.#pool.query(text, values);
      if (isRead) await this.#afterRead();
      return result;
    };
    return this.#start(postgres({ query }, { schema: this.#schema }));
  }

  /** Calls an SQL function for each number `n`. */
  async insert(call: string): Promise<void> {
    await this.#pool.query(
      `select ${this.#schema}.${call} from generate_series(0, ${
        NUMBERS.length - 1
      }) n`,
    );
  }

  /** Writes a backup. Once that has read three pages of the outbox, the pump moves at least two. */
  async backUp(node: Node): Promise<number> {
    let reads = 0;
    this.#afterRead = async () => {
      if (++reads !== 3) return;
      this.#steps = 3;
      await eventually(async () => {
        const { rowCount } = await this.#pool.query(
          `select from ${this.#schema}.outbox`,
        );
        return rowCount === NUMBERS.length - 1_000;
      });
    };
    let [longest, written] = [0, 0];
    await backupWith(this.#file, node, "file", {
      onProgress({ bytes = 0 }) {
        longest = Math.max(longest, bytes - written);
        written = bytes;
      },
    });
    await node.close();
    return longest;
  }

  async restore(): Promise<T> {
    const { node, feature } = await this.#start(memoryStorage());
    await restoreWith(this.#file, node, "file", {});
    return feature;
  }

  async #start(storage: Storage): Promise<{ node: Node; feature: T }> {
    const options = { cluster: "shop", storage, transport: memory() };
    const node = this.use(createNode({ ...options, logLevel: "none" }));
    const feature = this.#feature(node);
    await node.start();
    return { node, feature };
  }
}

Deno.test({
  name: "a backup while the pump moves rows",
  ignore: POSTGRES_BIN === undefined,
}, async (test) => {
  await using database = await TestDatabase.start();

  await test.step("has each message once, in order", async () => {
    await using move = new Move(
      database,
      (node) => node.use("events", topic<number>()),
    );
    const { node } = await move.startSource();
    await move.insert("publish('shop', 'events', to_jsonb(n))");
    await move.backUp(node);
    const events = await move.restore();
    assertEquals(await events.publish(-1), NUMBERS.length);
    const read: number[] = [];
    for await (const { data } of events.read()) {
      if (data < 0) break;
      read.push(data);
    }
    assertEquals(read, NUMBERS);
  });

  await test.step("has each job once, in order, and a page of them in each frame", async () => {
    await using move = new Move(
      database,
      (node) => node.use("mails", jobs<number>()),
    );
    const { node } = await move.startSource();
    await move.insert("add_job('shop', 'mails', to_jsonb(n), key => 'ada')");
    // Each page takes up to 75,000 bytes, and so do the jobs that have moved.
    assertLess(await move.backUp(node), 300_000);
    const mails = await move.restore();
    const processed: number[] = [];
    mails.work((n) => void processed.push(n));
    await mails.add(-1, { key: "ada" });
    await eventually(() => processed.includes(-1));
    assertEquals(processed, [...NUMBERS, -1]);
  });

  await test.step("starts each run once", async () => {
    await using move = new Move(
      database,
      (node) =>
        node.use(
          "orders",
          workflow((_, n: number) => Promise.resolve(n)),
        ),
    );
    const { node } = await move.startSource();
    // The second start with an id has no effect.
    await move.insert(
      "add_job('shop', 'orders', to_jsonb(n), id => (n % 1550)::text)",
    );
    await move.backUp(node);
    const orders = await move.restore();
    const ids = [0, 49, 499, 500, 999, 1_000, 1_549];
    assertEquals(await Promise.all(ids.map((n) => orders.result(`${n}`))), ids);
  });
});
