// deno-lint-ignore-file no-console -- it answers on stdout

/** An application's test on Bun: runs a job inside a transaction, and rolls that back. Its argument is a database URL. */
import process from "node:process";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { postgres, type PostgresClient } from "@devts/devts/storage/postgres";
import type { Sql } from "postgres";

async function runJob(client: PostgresClient): Promise<void> {
  const storage = postgres(client, { allowOpenTransaction: true });
  await using node = createNode({ cluster: "test", storage });
  const mails = node.use("mails", jobs<string, string>());
  mails.work((to) => `sent to ${to}`);
  console.log(await mails.result(await mails.add("ada")));
}

const Bun: { SQL: new (url?: string) => Sql } = Reflect.get(globalThis, "Bun");
const pool = new Bun.SQL(process.argv[2]);
const rollback = new Error("rollback");
await pool.begin(async (transaction) => {
  await runJob(transaction);
  throw rollback;
}).catch((error) => {
  if (error !== rollback) throw error;
});

const reserved = await pool.reserve();
await reserved.unsafe("begin");
await runJob(reserved);
await reserved.unsafe("rollback");
reserved.release();
await pool.end();
