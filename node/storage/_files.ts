/** SQLite files for tests of damage. */
import fs from "node:fs";
import { tmpdir } from "node:os";
import { packRows, unpackRows } from "./packed.ts";
import { DAMAGED_KEYS } from "./damage.ts";
import {
  failedTablesIn,
  type Question,
  SqliteDatabase,
} from "./sqlite/worker.ts";
import { type Storage, StorageError, type StoredRow } from "./types.ts";

/** Creates a folder for one test. */
export function tempFolder(): { readonly path: string } & Disposable {
  const path = fs.mkdtempSync(`${tmpdir()}/devts-`);
  return { path, [Symbol.dispose]: () => fs.rmSync(path, { recursive: true }) };
}

/** Flips a bit of a file. */
export function flip(path: string, at: number, bit = 0): void {
  const bytes = fs.readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1 << bit, at);
  fs.writeFileSync(path, bytes);
}

/** Flips a bit in the last bytes of each match in a file. A key with two damaged bytes cannot be repaired. */
export function flipEach(
  path: string,
  pattern: RegExp,
  bit = 0,
  bytes = 1,
): void {
  const found = [...fs.readFileSync(path, "latin1").matchAll(pattern)];
  if (found.length === 0) throw new Error(`${path} has no ${pattern}`);
  for (const { index, 0: text } of found) {
    for (let n = 1; n <= bytes; n++) flip(path, index + text.length - n, bit);
  }
}

/** Does the work of `sqlite()` without its thread, so it opens fast and runs in virtual time. */
export function inThread(path: string): Storage & Disposable {
  const database = new SqliteDatabase(() => {});
  const encoder = new TextEncoder();
  const ask = async (question: Question): Promise<Uint8Array<ArrayBuffer>> => {
    const answer = await database.answer(question);
    if ("rows" in answer) return answer.rows ?? new Uint8Array(0);
    const error = new StorageError(answer.failure, answer.message);
    if (answer.key !== undefined) DAMAGED_KEYS.set(error, answer.key);
    throw error;
  };
  return {
    async open({ cluster, name }) {
      await ask({
        op: "open",
        path,
        cluster,
        name,
        acceptLoss: false,
        mayUpgrade: true,
      });
      const list = (
        prefix: string,
        after?: string,
        limit = Infinity,
      ): Promise<StoredRow[]> =>
        ask({
          op: "list",
          name,
          prefix: encoder.encode(prefix),
          after: after === undefined ? null : encoder.encode(after),
          limit,
        }).then(unpackRows);
      return {
        list,
        async *read() {
          let page = await list("");
          for (; page.length > 0; page = await list("", page.at(-1)?.key)) {
            yield page;
          }
        },
        async get(keys) {
          const rows = packRows(keys.map((key) => ({ key, value: null })));
          return unpackRows(await ask({ op: "get", name, rows })).map((
            { value },
          ) => value);
        },
        async commit(rows) {
          const answer = await ask({
            op: "commit",
            batches: [{ name, rows: packRows(rows) }],
          });
          const failed = failedTablesIn(answer)[0]?.[1];
          if (failed) throw new StorageError(failed.failure, failed.message);
        },
        close: () => Promise.resolve(),
      };
    },
    [Symbol.dispose]: () => void database.answer({ op: "close" }),
  };
}

/** Returns the keys of the table "seats" in a file. */
export async function keysIn(path: string): Promise<string[]> {
  using storage = inThread(path);
  const table = await storage.open({ cluster: "test", name: "seats" });
  return (await Array.fromAsync(table.read())).flat().map(({ key }) => key);
}

export { snapshotSourceOf } from "./snapshots.ts";
