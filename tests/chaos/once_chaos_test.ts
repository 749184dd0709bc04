/**
 * Each invoice that `once` commits gets each of its items exactly once, while real servers are killed, and its job,
 * message or run is cancelled, removed, replaced or skipped. `SECONDS=300` adds that time of random kills.
 */
import { assert, assertEquals } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { TEST_CONFIG } from "../../tools/members.ts";
import { Server } from "../harness/postgres_fleet.ts";

const PROGRAM =
  new URL("../harness/_invoices_program.ts", import.meta.url).pathname;
const SECONDS = Number(Deno.env.get("SECONDS") ?? 0);
const KINDS = ["job", "message", "step"];
const STOPS = ["cancel", "remove", "replace"];

/** Three servers, and a client that does not repeat its requests. */
class Shop extends AsyncDisposableStack {
  /** The work that was acknowledged, and that nothing has tried to stop. */
  readonly owed = new Set<string>();
  readonly #url: string;
  readonly #servers: Server[] = [];
  #count = 0;

  constructor(url: string) {
    super();
    this.#url = url;
  }

  get any(): Server {
    return this.at(Math.floor(this.#servers.length * Math.random()));
  }

  at(index: number): Server {
    const server = this.#servers[index];
    assert(server);
    return server;
  }

  async start(index: number): Promise<void> {
    const deno = [Deno.execPath(), "run", "-A", "--no-check", "--config"];
    const server = this.use(
      new Server([...deno, TEST_CONFIG, PROGRAM, this.#url]),
    );
    await server.ask("ready");
    this.#servers[index] = server;
  }

  async replace(index: number): Promise<void> {
    await this.at(index).kill();
    await this.start(index);
  }

  /** Submits work of each kind, and stops some of it a moment later. A request fails if its server is killed. */
  async order(mayStop: boolean): Promise<void> {
    const n = this.#count++;
    const pause = (): Promise<unknown> =>
      new Promise((resolve) => setTimeout(resolve, 100 * Math.random()));
    await Promise.allSettled(KINDS.map(async (kind) => {
      const id = `${kind} ${n}`;
      await this.any.ask("submit", id);
      // A seek may skip any message.
      if (kind !== "message" && !(mayStop && n % 2 === 0)) this.owed.add(id);
      if (!mayStop || n % (kind === "message" ? 10 : 2) > 0) return;
      await pause();
      await this.any.ask("stop", id, STOPS[n / 2 % STOPS.length] ?? "");
    }));
    await pause();
  }

  /** Orders until some work has ended. */
  async under(work: Promise<unknown>, mayStop = true): Promise<void> {
    let hasEnded = false;
    const ended = work.finally(() => hasEnded = true);
    do await this.order(mayStop); while (!hasEnded);
    await ended;
  }
}

Deno.test({
  name: "what once publishes stays exact under kills and cancels",
  ignore: POSTGRES_BIN === undefined,
}, async () => {
  await using database = await Postgres.start();
  const { url } = database;
  await sql(url, "create table invoices (id text)");
  await using shop = new Shop(url);
  await Promise.all([0, 1, 2].map((index) => shop.start(index)));

  // The worst moment: the handler has committed, its work is stopped, and its server is killed.
  const trapped = async (): Promise<string[]> =>
    String(await shop.at(0).ask("trapped")).split(",").filter(Boolean);
  await shop.at(0).ask("trap");
  await shop.under(
    eventually(async () => {
      const all = await trapped();
      const count = (kind: string): number =>
        all.filter((id) => id.startsWith(kind)).length;
      return count("job") >= STOPS.length && KINDS.every(count);
    }),
    false,
  );
  for (const [at, id] of (await trapped()).sort().entries()) {
    await shop.at(1).ask("stop", id, STOPS[at % STOPS.length] ?? "");
  }
  await shop.under(shop.replace(0));
  const end = performance.now() + 1_000 * SECONDS;
  for (let kills = 1; kills < 4 || performance.now() < end; kills++) {
    for (let n = 0; n < 10; n++) await shop.order(true);
    await shop.under(shop.replace(kills % 3));
  }

  const invoices = async (): Promise<string[]> =>
    (await sql(url, "select id from invoices")).map(({ id }) => String(id))
      .sort();
  const expected = async (): Promise<Record<string, string[]>> => {
    const all = await invoices();
    const after = all.filter((id) => !id.startsWith("step"));
    return { mails: all, news: all, calls: all, visits: all, after };
  };
  const items = async (): Promise<Record<string, string[]>> =>
    Object.fromEntries(
      Object.entries(propertiesOf(await shop.any.ask("items")))
        .map(([name, ids]) => [name, String(ids).split(",").sort()]),
    );
  let repaired = 0;
  // If the items never add up, the assertions below say which.
  await eventually(async () => {
    repaired += Number(await shop.any.ask("repair"));
    if (!await shop.any.ask("isIdle")) return false;
    const [found, wanted] = [await items(), await expected()];
    return Object.entries(wanted)
      .every(([name, { length }]) => (found[name]?.length ?? 0) >= length);
  }).catch(() => {});
  assertEquals(await items(), await expected());
  const all = await invoices();
  assertEquals(all, [...new Set(all)]);
  assertEquals([...shop.owed].filter((id) => !all.includes(id)), []);
  assert(repaired > STOPS.length, `only ${repaired} were shown as unfinished`);
});
