/** Servers of the previous release and of this version on one PostgreSQL. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { commandOf, Fleet } from "../harness/postgres_fleet.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const root = await sharedCheckoutOf(PREVIOUS);
const version4 = await sharedCheckoutOf("0.4.0");
const ignore = root === null || !POSTGRES_BIN;
const OLD = { command: commandOf(root ?? undefined) };
const RELAYED = { command: ["env", "RELAY=true", ...commandOf()] };

/** What happens beside the fleet's own load: jobs from SQL and from transactions, and turns with a lock. */
class Extras {
  readonly jobs: string[] = [];
  readonly tokens: number[] = [];
  readonly #fleet: Fleet;
  readonly #url: string;

  constructor(fleet: Fleet, url: string) {
    this.#fleet = fleet;
    this.#url = url;
  }

  /** Adds jobs from SQL until a promise settles. */
  async during(work: Promise<unknown>): Promise<void> {
    let isDone = false;
    const done = work.finally(() => isDone = true);
    await Promise.all([
      done,
      (async () => {
        while (!isDone) {
          const id = `sql-${this.jobs.length}`;
          await sql(
            this.#url,
            `select devts.add_job('shop', 'mails', '"${id}"', '${id}'); select pg_sleep(0.05)`,
          );
          this.jobs.push(id);
        }
      })(),
    ]);
  }

  /** Lets each server commit a job and roll one back, and lets all compete for a lock. */
  async round(): Promise<void> {
    const { serving } = this.#fleet;
    for (const server of serving) {
      const id = `transaction-${this.jobs.length}`;
      await server.ask("addInTransaction", `${id}-undone`, "rollback");
      await server.ask("addInTransaction", id, "commit");
      this.jobs.push(id);
    }
    const tokens = await Promise.all(serving.map((one) => one.ask("inTurn")));
    this.tokens.push(...tokens.map(Number).sort((a, b) => a - b));
  }
}

Deno.test({
  name:
    `a rolling upgrade from ${PREVIOUS} under load and a rollback lose nothing`,
  ignore,
  async fn() {
    await using database = await Postgres.start();
    const { url } = database;
    await using fleet = new Fleet(url);
    const extras = new Extras(fleet, url);
    const version = async (): Promise<unknown> =>
      (await sql(url, "select max(version) from devts.migrations"))[0]?.max;
    await Promise.all([fleet.start(OLD), fleet.start(OLD)]);
    fleet.load();
    await extras.round();
    await fleet.progress();
    for (const next of [RELAYED, {}, OLD, OLD]) {
      await extras.during(fleet.start(next));
      assertEquals(await version(), 6);
      await extras.round();
      await fleet.progress();
      await extras.during(fleet.signalFirst(1, "SIGTERM"));
      await fleet.progress();
    }
    await extras.round();
    assertEquals(await fleet.losses(), [], fleet.log);
    assertEquals(fleet.failures, [], fleet.log);
    const [server] = fleet.serving;
    assert(server);
    for (const id of extras.jobs) {
      assertEquals(await server.ask("result", id), `sent ${id}`);
    }
    assertEquals(
      await sql(url, "select id from devts.jobs where id like '%undone'"),
      [],
    );
    // Tokens rise, and each holder has left before the next has entered.
    const { tokens } = extras;
    assertEquals(tokens, [...new Set(tokens)].sort((a, b) => a - b));
    assertEquals(
      await server.ask("lines", "turns"),
      tokens.flatMap((token) => [`in ${token}`, `out ${token}`]),
    );
  },
});

Deno.test({
  name:
    `beside a server of ${PREVIOUS}, another secret is refused and a rotation is not`,
  ignore,
  async fn() {
    await using database = await Postgres.start();
    await using fleet = new Fleet(database.url);
    const [secret = "", next = ""] = [0, 1].map(() =>
      encodeSecret(createSecret())
    );
    const old = await fleet.start({ ...OLD, secret });
    await old.ask("say", "hall", "first");
    await assertRejects(
      () => fleet.start({ secret: next }),
      Error,
      "shares no `secret`",
    );
    const rotated = await fleet.start({ secret: `${next},${secret}` });
    assertEquals(await rotated.ask("lines", "hall"), ["first"]);
  },
});

Deno.test({
  name:
    "beside a server of 0.4.0, which stores no proof of its secret, another one is refused",
  ignore: ignore || version4 === null,
  async fn() {
    await using database = await Postgres.start();
    await using fleet = new Fleet(database.url);
    await fleet.start({ command: commandOf(version4 ?? undefined) });
    await assertRejects(
      () => fleet.start({ secret: encodeSecret(createSecret()) }),
      Error,
      "shares no `secret`",
    );
  },
});
