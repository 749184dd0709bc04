/** Tests servers while a real database restarts, fails over, is restored, or stays behind as an old primary. */
import {
  assert,
  assertEquals,
  assertGreater,
  assertMatch,
  assertRejects,
} from "@std/assert";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { coordination } from "@devts/node/coordination";
import { KeyedObject, objects } from "@devts/node/objects";
import { eventually, Log } from "../../node/tests/_support.ts";
import { metricsOf } from "../inspect/metrics.ts";
import { DatabaseAddress } from "./_proxy.ts";
import { Postgres, POSTGRES_BIN, sql } from "./_server.ts";
import { postgres } from "./mod.ts";

const PATIENT = { timeout: 120_000 };

class Cell extends KeyedObject {
  set(value: string): number {
    this.store.set("value", value);
    return this.token;
  }
  get(): string | undefined {
    return this.store.get("value");
  }
}

async function start(url: string, schema: string) {
  const logger = new Log();
  const storage = postgres(url, { schema });
  const node = createNode({ cluster: "shop", storage, logger });
  const cells = node.use("cells", objects(Cell, PATIENT));
  // No stall of the machine ends a lock of the first one.
  const long = node.use("long", coordination({ ttl: 600_000 }));
  const short = node.use("short", coordination({ ttl: 2_000 }));
  const mails = node.use("mails", jobs<string>());
  await node.start({ listen: "tcp://127.0.0.1:0" });
  return {
    cells,
    long,
    short,
    mails,
    logger,
    /** Resolves to the tokens of a lock and of an object. */
    async tokens(): Promise<[number, number]> {
      await using lock = await short.lock("tokens");
      return [lock.token, await cells.get("tokens").set("")];
    },
    /** Resolves to the value of a metric of its connection. */
    async metric(name: string): Promise<number> {
      const line = new RegExp(`^devts_database_${name}\\b.* (\\d+)$`, "m");
      return Number(line.exec(await metricsOf(node))?.[1]);
    },
    async [Symbol.asyncDispose]() {
      await node.drain();
    },
  };
}

/** Resolves once a server has learnt of a loss. */
function noticed(server: Awaited<ReturnType<typeof start>>): Promise<void> {
  return eventually(async () => await server.metric("losses_total") === 1);
}

function assertRise(before: readonly number[], after: readonly number[]): void {
  for (const [i, token] of after.entries()) assertGreater(token, before[i]);
}

Deno.test({
  name: "postgres() with another instance of its database",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using primary = await Postgres.start();

    await test.step("a crash loses no lock and no key, and raises no alarm", async () => {
      await using server = await start(primary.url, "crash");
      const lock = await server.long.lock("billing");
      const token = await server.cells.get("k").set("a");
      await primary.restart();
      assertEquals(await server.cells.get("k").set("b"), token);
      assert(lock.isHeld);
      assertMatch(
        server.logger.of("info").join(),
        /has restarted, and has all commits/,
      );
      assertEquals(
        [
          await server.metric("instance_changes_total"),
          await server.metric("losses_total"),
        ],
        [1, 0],
      );
    });

    await test.step("a failover that loses commits ends locks, reloads objects, and keeps later jobs", async () => {
      await using address = await DatabaseAddress.of(primary);
      await using a = await start(address.url, "lossy");
      await using b = await start(address.url, "lossy");
      const ran = new Set<string>();
      a.mails.work((name) => void ran.add(name));
      const addJobs = async (prefix: string): Promise<void> => {
        await sql(
          address.url,
          `select lossy.add_job('shop', 'mails', to_jsonb('${prefix}' || n)) from generate_series(1, 20) n`,
        );
        await eventually(() =>
          [...ran].filter((name) => name.startsWith(prefix)).length === 20
        );
      };
      await a.cells.get("k").set("replicated");
      await using replica = await primary.copy("standby");
      await a.cells.get("k").set("lost");
      const lock = await a.long.lock("billing");
      const since = await b.long.set("plan", "lost");
      const before = await a.tokens();
      await addJobs("before");

      address.moveTo(replica);
      await addJobs("after");
      await Promise.all([noticed(a), noticed(b)]);
      assertMatch(lock.signal.reason.message, /the database has lost commits/);
      // A holder that is cut off would not know yet.
      assertEquals(await b.long.tryLock("billing"), null);
      assertEquals(await b.cells.get("k").get(), "replicated");
      await assertRejects(
        () => b.long.set("plan", "next", { since }),
        Error,
        "it has changed",
      );
      assertRise(before, await b.tokens());
      for (const { logger } of [a, b]) {
        assertMatch(
          logger.of("error").join(),
          /gone back in time.*may be lost/,
        );
      }
      // The replica ends before them.
      await Promise.all([a, b].map((one) => one[Symbol.asyncDispose]()));
    });

    await test.step("a loss also ends the sessions and fences of servers that send no stamps", async () => {
      await using server = await start(primary.url, "mixed");
      const call = async (op: string, args: object): Promise<string> => {
        const [row] = await sql(primary.url, "select mixed.call($1, $2)", [
          op,
          JSON.stringify(args),
        ]);
        return String(row?.call).replaceAll(" ", "");
      };
      const owner = {
        feature: "old",
        holder: "h",
        items: [{ part: 0, epoch: 1 }],
      };
      await call("seal", owner);
      await server.long.set("plan", 1);
      const { version } = await server.long.get("plan");
      const session = {
        feature: "shop/long",
        key: "s/old",
        value: "AA==",
        version,
      };
      await sql(primary.url, "delete from mixed.receipts");
      await noticed(server);
      assertEquals(await call("confirm", owner), "[[[0,1,false]],[]]");
      assertMatch(await call("change_register", session), /^\[false,\[null,/);
    });

    await test.step("tokens rise after each restore while no server runs", async (test) => {
      const run = async (url: string, warning?: RegExp): Promise<number[]> => {
        await using server = await start(url, "restores");
        if (warning) assertMatch(server.logger.of("warn").join(), warning);
        return await server.tokens();
      };
      let last = await run(primary.url);
      const check = async (url: string, warning?: RegExp): Promise<void> => {
        const before = last;
        assertRise(before, last = await run(url, warning));
      };
      await primary.run(
        "pg_dump",
        "-Fc",
        "-n",
        "restores",
        "-f",
        "dump",
        primary.url,
      );
      await using snapshot = await primary.copy("snapshot");
      await using standby = await primary.copy("standby");
      await check(primary.url);

      await test.step("of a dump into the same database", async () => {
        await primary.run("pg_restore", "--clean", "-d", primary.url, "dump");
        await check(primary.url, /is a restore or a copy/);
      });
      await test.step("of the same dump into another database", async () => {
        await sql(primary.url, "create database other");
        await primary.run("pg_restore", "-d", primary.urlOf("other"), "dump");
        await check(primary.urlOf("other"), /is a restore or a copy/);
      });
      await test.step("of the files", () => check(snapshot.url));
      await test.step("to a point in time", () =>
        check(standby.url, /has failed over/));
    });

    await test.step("a server waits for the last table of a restore", async () => {
      await using server = await start(primary.url, "parallel");
      const cell = server.cells.get("k");
      await cell.set("kept");
      const restore = (...args: string[]): Promise<void> =>
        primary.run("pg_restore", ...args, "dump");
      await primary.run("pg_dump", "-Fc", "-nparallel", "-fdump", primary.url);
      // Without a commit after the dump, the restore would lose nothing.
      await cell.set("lost");
      await restore("--list", "-f", "list");
      const steps = await Deno.readTextFile(`${primary.folder}/list`);
      // With `--jobs`, the largest table ends last.
      const last = /^.*(?:TABLE DATA parallel rows|rows_pkey) .*$/gm;
      await primary.write("first", steps.replace(last, ""));
      await primary.write("last", steps.match(last)?.join("\n") ?? "");
      // It can be the victim of a deadlock with a heartbeat.
      await eventually(() =>
        sql(primary.url, "drop schema parallel cascade")
          .then(() => true, () => false)
      );
      await restore("-L", "first", "-d", primary.url);
      await eventually(() =>
        server.cells.get("k", { timeout: 1_000 }).get().then(
          // Until it notices, the owner has the last acknowledged value in memory.
          (value) => void assertEquals(value, "lost"),
          (error) => String(error).includes("a restore has not finished"),
        ).then(Boolean)
      );
      await restore("-L", "last", "-d", primary.url);
      await noticed(server);
      assertEquals(await cell.get(), "kept");
    });

    await test.step("tokens rise after the sequence was set back, and maintenance is no other instance", async () => {
      await using server = await start(primary.url, "reset");
      const lock = await server.long.lock("billing");
      for (const command of ["full", "freeze"]) {
        await sql(primary.url, `vacuum ${command} reset.instance`);
      }
      const before = await server.long.set("plan", 1);
      assertEquals(await server.metric("instance_changes_total"), 0);
      await sql(primary.url, "alter sequence reset.versions restart");
      assertGreater(await server.long.set("plan", 2), before);
      assert(lock.isHeld);
    });

    await test.step("a server goes on after all tables were emptied", async () => {
      await using server = await start(primary.url, "emptied");
      const before = await server.tokens();
      await sql(
        primary.url,
        "set search_path = emptied; truncate instance, receipts, registers, register_floors, fences, keys, rows, members",
      );
      await noticed(server);
      assertEquals(await server.cells.get("tokens").get(), undefined);
      assertRise(before, await server.tokens());
    });

    for (
      const [name, setting, value, cause] of [
        ["is read-only", "default_transaction_read_only", "on", "is read-only"],
        // A retry that gets this error has not kept its connection busy.
        [
          "waits for a standby",
          "synchronous_standby_names",
          "gone",
          "waits for a synchronous standby",
        ],
      ]
    ) {
      await test.step(`a database that ${name} renews no lease`, async () => {
        await using server = await start(primary.url, "fenced");
        await server.cells.get("k").set("old");
        await sql(primary.url, `alter system set ${setting} = '${value}'`);
        await sql(primary.url, "select pg_reload_conf()");
        try {
          await eventually(async () => await server.metric("up") === 0);
          await eventually(() =>
            server.cells.get("k", { timeout: 1_000 }).get().then(
              () => false,
              (error) => String(error).includes(`${cause}`),
            )
          );
        } finally {
          await sql(primary.url, `alter system reset ${setting}`);
          await sql(primary.url, "select pg_reload_conf()");
        }
        assertEquals(await server.cells.get("k").get(), "old");
      });
    }
  },
});
