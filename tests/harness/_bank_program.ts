// deno-lint-ignore-file no-console -- it answers on stdout

/**
 * A server with the ledger of the examples, and with a queue and a consumer that also make transfers. Its argument
 * is {@linkcode Settings} as JSON. It takes the commands of `command_process.ts`.
 */
import process from "node:process";
import { createInterface } from "node:readline";
import { createNode, exitOnSignal } from "@devts/devts";
import { backup, restore } from "@devts/devts/backup";
import { KeyedObject, LogObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sqlite } from "@devts/devts/storage/sqlite";
// @ts-types="@types/pg"
import pg from "pg";
import { tinyJobs } from "../../devts/jobs/tests/_database_cluster.ts";
import { useLedger } from "../../examples/tests/_ledger.ts";
import {
  ACCOUNTS,
  type Books,
  kindOf,
  OPENING,
  type Transfer,
  transferOf,
} from "./_bank_books.ts";

/** Where a server keeps its data, and how it has effects. */
export type Settings =
  | {
    readonly url: string;
    /** `true` for the control, which has awaited calls and plain SQL in place of `publish` and `once`. */
    readonly isPlain: boolean;
  }
  | {
    readonly file: string;
    readonly id: string;
    /** The addresses of the voters, by id. */
    readonly addresses: Readonly<Record<string, string>>;
  };

/** Number of objects in the ring. */
const RING = 3;

const settings: Settings = JSON.parse(process.argv[2] ?? "");
const isPlain = "url" in settings && settings.isPlain;
let isJournalClosed = false;
/** The places at which the next handler hangs, and those at which one does. */
let traps = new Set<string>();
const trapped = new Set<string>();

/** Lets a test kill the server at the worst moment: after an effect, and before its acknowledgement. */
async function trap(place: string): Promise<void> {
  if (!traps.delete(place)) return;
  trapped.add(place);
  await new Promise(() => {});
}

/** While it is closed, the items for it stay in the outboxes of the queue and the topic. */
class Journal extends LogObject<string> {
  add(note: string): void {
    if (isJournalClosed) throw new Error("the journal is closed");
    this.log.append(note);
  }
}

/** Passes one durable call round a ring for ever, so that a handoff or a freeze never finds all outboxes empty. */
class Runner extends KeyedObject {
  pass(step: number): void {
    const last = this.store.get<number>("last") ?? Number(this.key) - RING;
    if (step !== last + RING) {
      this.store.append("bad/", `${step} after ${last}`);
    }
    this.store.set("last", step);
    this.publish(ring.get(`${(step + 1) % RING}`), "pass", step + 1);
  }
  last(): number {
    return this.store.get<number>("last") ?? 0;
  }
  missteps(): string[] {
    return this.store.list("bad/");
  }
}

const node = createNode({
  cluster: "bank",
  logLevel: "warn",
  ..."url" in settings ? { storage: postgres(settings.url) } : {
    storage: sqlite(settings.file),
    id: settings.id,
    voters: Object.keys(settings.addresses),
  },
});
exitOnSignal(node);
const db = "url" in settings
  ? new pg.Pool({ connectionString: settings.url }).on("error", () => {})
  : undefined;
const { accounts, events } = await useLedger(node, db);
const journals = node.use("journals", objects(Journal));
const journal = journals.get("journal");
const ring = node.use("ring", objects(Runner));
// A dozen jobs make this a long queue, where the storage allows one.
const payouts = node.use(
  "payouts",
  tinyJobs<Transfer, void>({ lease: 3_000, attempts: Infinity, backoff: 100 }),
);
await db?.query(`select pg_advisory_xact_lock(1);
  create table if not exists payouts (note text)`);

async function transferPlainly(transfer: Transfer): Promise<void> {
  const { from, to, cents, note } = transfer;
  await accounts.get(from).book(-cents, note);
  if (note.startsWith("transfer")) await trap("call");
  await accounts.get(to).book(cents, note);
}

payouts.work(async (transfer, { once, publish }) => {
  const { from, to, cents, note } = transfer;
  const isPayout = note.startsWith("payout");
  const insert = "insert into payouts values ($1)";
  if (isPlain) {
    if (isPayout) await db?.query(insert, [note]);
    await transferPlainly(transfer);
    await journal.add(note);
  } else {
    if (isPayout && db) {
      await once(db, async (tx) => void await tx.query(insert, [note]));
    }
    publish(accounts.get(from), "transfer", to, cents, note);
    publish(journal, "add", note);
  }
  if (isPayout) await trap("job");
});

events.consume("fees", async (entry, { publish }) => {
  if (entry === "erased" || entry.cents > 0) return;
  const [kind, order] = entry.note.split(" ");
  if (kind !== "transfer") return;
  const fee = transferOf("fee", Number(order));
  const bonus = transferOf("bonus", Number(order));
  if (isPlain) {
    await transferPlainly(fee);
    await journal.add(fee.note);
    await payouts.add(bonus);
  } else {
    publish(accounts.get(fee.from), "transfer", fee.to, fee.cents, fee.note);
    publish(journal, "add", fee.note);
    publish(payouts, bonus);
  }
  await trap("message");
}, { attempts: Infinity });

await node.start(
  "url" in settings ? { listen: "tcp://127.0.0.1:0" } : {
    listen: settings.addresses[settings.id],
    join: Object.values(settings.addresses),
  },
);

async function books(): Promise<Books> {
  const all = { follow: false };
  const messages = await Array.fromAsync(events.read(all));
  const totals = await db?.query<{ account: string; sums: number[] }>(
    "select account, array[received, spent]::float8[] as sums from totals",
  );
  const paid = await db?.query<{ note: string }>("select note from payouts");
  const runners = Array.from({ length: RING }, (_, n) => ring.get(`${n}`));
  return {
    accounts: await Promise.all(ACCOUNTS.map(async (key) => ({
      key,
      balance: await accounts.get(key).balance(),
      log: await Array.fromAsync(accounts.read(key, all), ({ data }) => data),
      events: messages.filter((one) => one.key === key).map(({ data }) => data),
    }))),
    journal: await Array.fromAsync(
      journals.read("journal", all),
      ({ data }) => data,
    ),
    missteps: (await Promise.all(runners.map((one) => one.missteps()))).flat(),
    sql: totals && paid
      ? {
        totals: Object.fromEntries(
          totals.rows.map(({ account, sums }) => [account, sums]),
        ),
        payouts: paid.rows.map(({ note }) => note),
      }
      : null,
  };
}

const COMMANDS: Readonly<Record<string, (...args: string[]) => unknown>> = {
  ready: () => true,
  async open() {
    const { cents, note } = OPENING;
    await Promise.all(
      ACCOUNTS.map((key) => accounts.get(key).book(cents, note)),
    );
    // They are never due, and keep the queue long.
    const later = { data: transferOf("payout", -1), delay: 365 * 86_400_000 };
    await payouts.addMany(Array.from({ length: 200 }, () => later));
    await ring.get("0").pass(0);
  },
  async order(number) {
    const kind = kindOf(Number(number));
    const transfer = transferOf(kind, Number(number));
    if (kind === "payout") return await payouts.add(transfer);
    if (isPlain) return await transferPlainly(transfer);
    const { from, to, cents, note } = transfer;
    await accounts.get(from).transfer(to, cents, note);
    await trap("call");
  },
  trap: (...places) => void (traps = new Set(places)),
  trapped: () => [...trapped],
  journal: (state) => isJournalClosed = state === "closed",
  stuck: (name) => (name === "queue" ? payouts : events).counters.stuckItems,
  step: () => ring.get("0").last(),
  async isIdle() {
    const { ready, running } = await payouts.stats();
    const { consumers } = await events.stats();
    return ready + running === 0 && consumers.every(({ lag }) => lag === 0);
  },
  books: async () => JSON.stringify(await books()),
  async backup(file, mode) {
    const { warnings } = await backup(node, file, {
      freeze: mode === "freeze",
    });
    // The restore rebuilds the table.
    return warnings?.find((one) => !one.includes("with once()"));
  },
  async restore(file) {
    await restore(node, file, {
      overwrite: db !== undefined,
      ignoreTables: true,
    });
    if (!db) return;
    // The totals still count the events after the backup.
    const transaction = await db.connect();
    await transaction.query("begin");
    await events.consumer("totals").seek("start", { transaction });
    await transaction.query("delete from totals; commit");
    transaction.release();
  },
};

for await (const line of createInterface(process.stdin)) {
  const { id, verb, args } = JSON.parse(line);
  Promise.resolve(COMMANDS[verb]?.(...args)).then(
    (value = null) => console.log(JSON.stringify({ id, value })),
    (error) => console.log(JSON.stringify({ id, error: String(error) })),
  );
}
process.exit();
