/** No acknowledged write, job or session is lost or doubled, whatever happens to the servers and the database. */
import { assert, assertEquals } from "@std/assert";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import {
  PgBouncer,
  PGBOUNCER_BIN,
  Postgres,
  POSTGRES_BIN,
  sql,
} from "../../devts/postgres/_server.ts";
import { Fleet } from "../harness/postgres_fleet.ts";

/** With these settings, a crash loses the last commits, unless devts overrides them. */
const CARELESS = { "synchronous_commit": "off", "wal_writer_delay": "10000" };

type Phase = (fleet: Fleet, database: Postgres) => Promise<void>;

const startSome = (fleet: Fleet, count: number): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, () => fleet.start()));

/** Servers that survive a crash of the database would repair it from their memory. */
const crashEverything: Phase = async (fleet, database) => {
  await database.stopWalWriter();
  await fleet.progress();
  await Promise.all([
    fleet.signalFirst(Infinity, "SIGKILL"),
    database.restart(),
  ]);
  await fleet.start();
};

const PHASES: Readonly<Record<string, Phase>> = {
  async "scaling from 1 to 5, 1, 0 and 2"(fleet) {
    await startSome(fleet, 4);
    await fleet.balanced();
    await fleet.signalFirst(4, "SIGTERM");
    await fleet.progress();
    await fleet.signalFirst(1, "SIGTERM");
    await startSome(fleet, 2);
    await fleet.balanced();
  },
  async "a rolling deploy"(fleet) {
    for (const old of [...fleet.serving]) {
      await fleet.start();
      await fleet.signal(old, "SIGTERM");
    }
  },
  async "replacing all servers at once"(fleet) {
    await Promise.all([
      fleet.signalFirst(Infinity, "SIGTERM"),
      startSome(fleet, 3),
    ]);
    await fleet.balanced();
  },
  "kill -9": (fleet) => fleet.signalFirst(1, "SIGKILL"),
  async SIGSTOP(fleet) {
    const [server] = fleet.serving;
    assert(server);
    await fleet.signal(server, "SIGSTOP");
    await fleet.progress();
    server.signal("SIGCONT");
    fleet.serving.push(server);
  },
  "a crash of the database": (_, database) => database.restart(),
  "a crash of the database and all servers": crashEverything,
};

/** Returns true if a paused owner, which has not learned of its successor, acknowledges a line that is then lost. */
async function losesToZombie(
  url: string,
  prepare = (): Promise<void> => Promise.resolve(),
): Promise<boolean> {
  await using fleet = new Fleet(url);
  const zombie = await fleet.start();
  await zombie.ask("say", "hall", "first");
  await prepare();
  // Another secret keeps the two apart, as a broken network would.
  await plant(url, "admit", "if not _are_judged", "if false");
  const successor = await fleet.start({ secret: encodeSecret(createSecret()) });
  await plant(url, "admit", "if false", "if not _are_judged");
  const owned = await zombie.ask("owned");
  let isAcknowledged = false;
  zombie.ask("sayAndStop", "hall", "late").then(
    () => isAcknowledged = true,
    () => {},
  );
  await successor.ask("say", "hall", "second");
  // No heartbeat and no renewal of a lease may warn the zombie before its write does.
  const onlyWrites = "if op <> 'write' then raise 'no answer'; end if; case op";
  await plant(url, "call", "case op", onlyWrites);
  zombie.signal("SIGCONT");
  await fleet.until(async () =>
    isAcknowledged || await zombie.ask("owned") !== owned
  );
  await zombie.kill();
  await plant(url, "call", onlyWrites, "case op");
  const lines = [await successor.ask("lines", "hall")].flat();
  assert(lines.includes("first") && lines.includes("second"), `${lines}`);
  return isAcknowledged && !lines.includes("late");
}

/** Plants a fault in a function of the schema. */
async function plant(
  url: string,
  name: string,
  code: string,
  fault: string,
): Promise<void> {
  const [row] = await sql(
    url,
    `select pg_get_functiondef('devts.${name}'::regproc) as source`,
  );
  const source = String(row?.source);
  assert(source.includes(code), `${name} has no "${code}"`);
  await sql(url, source.replaceAll(code, fault));
}

for (const way of ["directly", "through PgBouncer"]) {
  Deno.test({
    name: `servers on PostgreSQL keep all that they have acknowledged, ${way}`,
    ignore: !POSTGRES_BIN || way !== "directly" && !PGBOUNCER_BIN,
    async fn(test) {
      await using database = await Postgres.start(CARELESS);
      await using pooler = way === "directly"
        ? null
        : await PgBouncer.start(database);
      const { url } = pooler ?? database;
      {
        await using fleet = new Fleet(url);
        await fleet.start();
        fleet.load();
        for (const [name, phase] of Object.entries(PHASES)) {
          await test.step(name, async () => {
            await fleet.progress();
            await phase(fleet, database);
            await fleet.progress();
          });
        }
        assertEquals(await fleet.losses(), [], fleet.log);
      }
      await sql(database.url, "drop schema devts cascade");
      assertEquals(await losesToZombie(url), false);
    },
  });
}

Deno.test({
  name: "the chaos test finds a write that ignores the fence",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using database = await Postgres.start();
    const { url } = database;
    assert(
      await losesToZombie(url, async () => {
        await plant(
          url,
          "write",
          "locked.epoch, holder = _holder)",
          "term.epoch, true)",
        );
        await plant(
          url,
          "write",
          "holder = _holder and locked.epoch = term.epoch and ",
          "",
        );
      }),
    );
  },
});

Deno.test({
  name: "the chaos test finds commits that do not wait for the disk",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using database = await Postgres.start(CARELESS);
    await using fleet = new Fleet(database.url);
    await fleet.start();
    for (const name of ["call", "shortcut"]) {
      await plant(
        database.url,
        name,
        "set local synchronous_commit = on",
        "null",
      );
    }
    await sql(database.url, "checkpoint");
    fleet.load();
    await fleet.progress();
    await crashEverything(fleet, database);
    assert((await fleet.losses()).length > 0);
  },
});
