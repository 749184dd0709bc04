// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server without a disk or a fixed id, for Deno, Node.js and Bun. Its arguments are the URL of the database
 * and the secret. It takes the commands of `command_process.ts`. With `DRIVER=bun`, it uses `Bun.SQL`, and with
 * `RELAY=true`, the relay.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { createNode, exitOnSignal } from "@devts/devts";
import { coordination } from "@devts/devts/coordination";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sessions } from "@devts/devts/sessions";
import { postgres, type PostgresClient } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";

class Room extends KeyedObject {
  say(line: string, stops: boolean): void {
    this.store.append("line/", line);
    // The longest pause at the worst moment: after the check of the lease, and before the commit.
    if (stops) process.kill(process.pid, "SIGSTOP");
  }
  lines(): string[] {
    return this.store.list("line/");
  }
}

const [url = "", secret = ""] = process.argv.slice(2);
const Bun: { SQL: new (url: string) => PostgresClient } = Reflect.get(
  globalThis,
  "Bun",
);
const database = process.env.DRIVER === "bun" ? new Bun.SQL(url) : url;
const relay = process.env.RELAY === "true";
const node = createNode({
  cluster: "shop",
  secret: secret.split(","),
  // As in an application that uses SQLite on a laptop.
  storage: url ? postgres(database, relay ? { relay } : {}) : sqlite("dev.db"),
});
const rooms = node.use("rooms", objects(Room));
const mails = node.use("mails", jobs<string, string>({ lease: 5_000 }));
const logins = node.use("logins", sessions());
const locks = node.use("locks", coordination());
mails.work((id) => `sent ${id}`, { concurrency: 8 });
exitOnSignal(node);
await node.start(relay ? {} : { listen: "tcp://127.0.0.1:0" });

const COMMANDS: Readonly<Record<string, (...args: string[]) => unknown>> = {
  say: (key, line) => rooms.get(key).say(line, false),
  sayAndStop: (key, line) =>
    rooms.get(key, { timeout: 300_000 }).say(line, true),
  lines: (key) => rooms.get(key).lines(),
  add: (id) => mails.add(id, { id }),
  async addInTransaction(id, end) {
    const { default: pg } = await import("pg");
    const client = new pg.Client(url);
    await client.connect();
    await client.query("begin");
    await mails.add(id, { id, transaction: client });
    await client.query(end);
    await client.end();
  },
  async inTurn() {
    const lock = await locks.lock("turn");
    await rooms.get("turns").say(`in ${lock.token}`, false);
    await rooms.get("turns").say(`out ${lock.token}`, false);
    await lock.release();
    return lock.token;
  },
  result: (id) => mails.result(id),
  logIn: (id) => logins.create(id, { id }, 3_600_000),
  session: (id) => logins.get(id),
  owned: () => rooms.counters.ownedPartitions,
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb, args } = JSON.parse(line);
  Promise.resolve(COMMANDS[verb]?.(...args)).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
await node.close();
