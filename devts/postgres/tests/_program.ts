// deno-lint-ignore-file no-console -- prints its progress
/** Runs the promises in Node.js or Bun. Its arguments are the URLs of the database and of a pooler or "", and libraries. */
import process from "node:process";
import { sql as raw } from "drizzle-orm";
import {
  type Connect,
  connected,
  connectedSql,
  LIBRARIES,
} from "./_libraries.ts";
import { check, scenariosOf } from "./_promises.ts";
import { Trial } from "./_trial.ts";

const [url = "", pooler, ...names] = process.argv.slice(2);
const all: Record<string, Connect> = {
  ...LIBRARIES,
  "Bun.SQL"({ connectionString, max }) {
    const { SQL } = Reflect.get(globalThis, "Bun");
    return connectedSql(new SQL(connectionString, { max, prepare: !pooler }));
  },
  async "Drizzle on Bun.SQL"({ connectionString: url, max }) {
    // Only Bun can load this module, whose types are like those for postgres.js.
    const path = "drizzle-orm/bun-sql";
    const { drizzle }: typeof import("drizzle-orm/postgres-js") = await import(
      path
    );
    const { SQL } = Reflect.get(globalThis, "Bun");
    const client = new SQL(url, { max, prepare: !pooler });
    return connected(
      drizzle({ client }),
      (tx, text) => tx.execute(raw.raw(text)),
      () => client.end({ timeout: 0.1 }),
      (tx, work) => tx.transaction(work),
    );
  },
};
for (const name of names) {
  const connect = all[name];
  if (!connect) throw new Error(`There is no library "${name}"`);
  const trial = await Trial.start({
    name,
    connect,
    url,
    poolerUrl: pooler || undefined,
  });
  for (const scenario of scenariosOf(name)) {
    console.log(`${name}: ${scenario}`);
    await check(trial, scenario);
  }
  await trial.close();
}
console.log("all promises hold");
process.exit(0);
