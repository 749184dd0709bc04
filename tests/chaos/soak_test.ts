/**
 * Three servers of `soak_program.ts` go through a rolling deploy, under a steady load.
 * `SECONDS=3600` goes on with deploys and kills for that time, and checks that heaps, handles and tables level off.
 */
import { assert, assertEquals } from "@std/assert";
import { setTimeout as sleep } from "node:timers/promises";
import { propertiesOf } from "@devts/node/internal";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { freePort } from "../../tools/runner/_ports.ts";
import { Server } from "../harness/postgres_fleet.ts";
import type { Settings } from "../harness/soak_program.ts";

const PROGRAM = new URL("../harness/soak_program.ts", import.meta.url).pathname;
const SECONDS = Number(Deno.env.get("SECONDS") ?? 0);
/** Orders a second. */
const RATE = Number(Deno.env.get("RATE") ?? 20);
/** Time between two samples, in ms, and samples between two deploys. */
const INTERVAL = 30_000;
const DEPLOY_EVERY = 4;
/** Shortest soak whose first third covers the time for which finished work and ids stay. */
const MIN_SECONDS = 2_700;

/** Measurements, by their names. */
type Sample = Readonly<Record<string, unknown>>;

/** Prints a line that `deno task test` shows at once. */
function show(text: string): void {
  // deno-lint-ignore no-console -- writes for a person
  console.log(`Progress: ${text}`);
}

class Shop extends AsyncDisposableStack {
  readonly ports: readonly number[];
  readonly #shared: Pick<Settings, "secret" | "url" | "files">;
  readonly #servers = new Map<number, Server>();

  constructor(storage: Pick<Settings, "url" | "files">) {
    super();
    this.ports = storage.files?.ports ?? [freePort(), freePort(), freePort()];
    this.#shared = { ...storage, secret: encodeSecret(createSecret()) };
  }

  async start(
    port: number,
    rate = 0,
  ): Promise<Server> {
    const settings: Settings = { ...this.#shared, port, rate };
    const server = this.use(
      new Server([
        ...[Deno.execPath(), "run", "-A", "--no-check", "--config"],
        ...[new URL("deno.json", ROOT).pathname, "--v8-flags=--expose-gc"],
        ...[PROGRAM, JSON.stringify(settings)],
      ]),
    );
    this.#servers.set(port, server);
    await server.ask("ready");
    return server;
  }

  async stop(port: number, signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const server = this.#servers.get(port);
    assert(server);
    server.signal(signal);
    const code = await server.exited;
    if (signal === "SIGTERM") assertEquals(code, 0, server.log);
  }

  /** Returns the last lines that each process has logged. */
  logs(): string {
    return [...this.#servers.values()]
      .map(({ log }) => log.split("\n").slice(-10).join("\n")).join("\n");
  }

  async usage(port: number, name: string): Promise<Sample> {
    const usage = propertiesOf(await this.#servers.get(port)?.ask("usage"));
    return Object.fromEntries(
      Object.entries(usage).map(([key, value]) => [`${name}: ${key}`, value]),
    );
  }
}

/** Returns the measurements whose peak in the last third of the samples is clearly above that in the middle one. */
function growing(samples: readonly Sample[]): string[] {
  const third = Math.floor(samples.length / 3);
  return Object.keys(samples[0] ?? {}).filter((name) => {
    const [before = 0, after = 0] = [1, 2].map((part) =>
      Math.max(
        ...samples.slice(part * third, (part + 1) * third)
          .map((sample) => Number(sample[name])),
      )
    );
    show(`${name}: ${Math.round(before)}, then ${Math.round(after)}`);
    // Steady growth gives a factor of 1.5. Small tables vary, and each kill leaves some receipts that stay for days.
    return after > 1.2 * before + (name.startsWith("rows") ? 200 : 2);
  });
}

/** Runs the shop, checks its totals, and returns the number of its orders. */
async function soak(
  shop: Shop,
  measureStorage: () => Promise<Sample>,
): Promise<number> {
  await Promise.all(shop.ports.map((port) => shop.start(port)));
  const client = await shop.start(0, RATE);
  const progress = async (): Promise<Sample> =>
    propertiesOf(await client.ask("progress"));
  const reach = async (
    what: "shipped" | "booked",
    goal: number,
  ): Promise<void> => {
    const command = what === "shipped" ? "progress" : "totals";
    try {
      await eventually(async () =>
        Number(propertiesOf(await client.ask(command))[what]) >= goal
      );
    } catch (cause) {
      const counts = await progress().then(JSON.stringify, () => "no answer");
      throw new Error(
        `The shop has not ${what} ${goal} orders: ${counts}\n${shop.logs()}`,
        { cause },
      );
    }
  };
  const caughtUp = async (): Promise<void> =>
    await reach("shipped", Number((await progress()).placed) + 2 * RATE);
  await client.ask("load");
  for (const port of shop.ports) {
    await caughtUp();
    await shop.stop(port, "SIGTERM");
    await shop.start(port);
  }

  // One server stays, so that a leak can show.
  const [oldest = 0, ...others] = shop.ports;
  const samples: Sample[] = [];
  for (const end = Date.now() + 1_000 * SECONDS; Date.now() < end;) {
    await sleep(INTERVAL);
    samples.push({
      ...await shop.usage(oldest, "server"),
      ...await shop.usage(0, "client"),
      ...await measureStorage(),
    });
    const deploys = samples.length / DEPLOY_EVERY;
    if (!Number.isInteger(deploys)) continue;
    show(JSON.stringify({ ...await progress(), ...samples.at(-1) }));
    const port = others[deploys % others.length] ?? 0;
    await shop.stop(port, deploys % 3 === 0 ? "SIGKILL" : "SIGTERM");
    await shop.start(port);
    await caughtUp();
  }

  await client.ask("unload");
  const placed = Number((await progress()).placed);
  await reach("shipped", placed);
  await reach("booked", placed);
  assertEquals(await client.ask("totals"), { paid: placed, booked: placed });
  if (SECONDS > 0) show(`all ${placed} orders are paid and booked`);
  if (SECONDS >= MIN_SECONDS) assertEquals(growing(samples), []);
  else if (SECONDS > 0) show("too short to check for growth");
  return placed;
}

Deno.test({
  name: "a shop on PostgreSQL stays exact through deploys",
  ignore: POSTGRES_BIN === undefined,
}, async () => {
  await using database = await Postgres.start();
  const { url } = database;
  await sql(
    url,
    "create table billed as select generate_series(0, 999) as account, 0 as count; create unique index on billed (account)",
  );
  await using shop = new Shop({ url });
  const placed = await soak(shop, async () => {
    // Receipts stay for at least an hour, so these have to age faster.
    await sql(
      url,
      "update devts.effects set hour = hour - 3 where hour > extract(epoch from now()) / 3600 - 2",
    );
    const sample: Record<string, unknown> = {};
    const tables = "select tablename from pg_tables where schemaname = 'devts'";
    for (const { tablename } of await sql(url, tables)) {
      const [row] = await sql(url, `select count(*) from devts.${tablename}`);
      sample[`rows of ${tablename}`] = Number(row?.count);
    }
    return sample;
  });
  const billed = await sql(url, "select sum(count)::int from billed");
  assertEquals(billed, [{ sum: placed }]);
});

Deno.test("a shop on SQLite stays exact through deploys", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const ports = [freePort(), freePort(), freePort()];
  await soak(stack.use(new Shop({ files: { ports, folder } })), async () => {
    let bytes = 0;
    for await (const { name } of Deno.readDir(folder)) {
      bytes += (await Deno.stat(`${folder}/${name}`)).size;
    }
    return { "files (MiB)": bytes / 2 ** 20 };
  });
});
