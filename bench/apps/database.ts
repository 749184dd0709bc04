/** The PostgreSQL of a setup: on loopback or behind a delay, and with a count of its statements. */
import pg from "pg";
import { Postgres, POSTGRES_BIN, sql } from "../../tests/harness/_postgres.ts";
import { median } from "../report/figures.ts";
import { startPeer } from "../peers/program.ts";

/** Delay of the proxy in each direction, in ms. With its own overhead, a round trip takes about 1 ms longer. */
const DELAY = 0.4;
/** Number of statements with which a round trip is measured. */
const PROBES = 300;

export interface Database {
  /** The URL for the servers. */
  readonly url: string;
  readonly pid: number;
  /** The measured delay, if it has one. */
  readonly note: string;
}

/** Starts PostgreSQL with `fsync`. It ends with the stack. */
export async function startDatabase(
  stack: AsyncDisposableStack,
  isDistant = false,
): Promise<Database> {
  if (!POSTGRES_BIN) {
    throw new Error(
      "Cannot find PostgreSQL: install it, or set POSTGRES_BIN to the folder with initdb",
    );
  }
  const { url, pid, port } = stack.use(
    await Postgres.start({
      fsync: "on",
      // Ten servers with a pool each.
      "max_connections": "200",
      "shared_preload_libraries": "pg_stat_statements",
    }),
  );
  await track(url, "none");
  if (!isDistant) return { url, pid, note: "" };
  const proxy = stack.use(startPeer("delay_proxy.ts"));
  const distant = new URL(url);
  distant.port = `${
    (await proxy.ask("open", { port, delay: DELAY })).number("port")
  }`;
  const added = await roundTrip(distant.href) - await roundTrip(url);
  return { url: distant.href, pid, note: `round trip +${added.toFixed(2)} ms` };
}

/** Counts statements until the stack ends. Resolves to a function that returns their number so far. */
export async function countStatements(
  { url }: Database,
  stack: AsyncDisposableStack,
): Promise<() => Promise<number>> {
  await sql(url, "create extension if not exists pg_stat_statements");
  await track(url, "top");
  stack.defer(() => track(url, "none"));
  return async () => {
    const [row] = await sql(
      url,
      "select sum(calls) as calls from pg_stat_statements where query not like '%pg_stat_statements%'",
    );
    return Number(row?.calls);
  };
}

/** Counts the statements that clients send, or none, as counting costs CPU time. */
async function track(url: string, value: "top" | "none"): Promise<void> {
  await sql(url, `alter system set pg_stat_statements.track = ${value}`);
  await sql(url, "select pg_reload_conf()");
}

/** Resolves to the median time of an empty statement, in ms. */
async function roundTrip(url: string): Promise<number> {
  const client = new pg.Client(url);
  await client.connect();
  try {
    const times: number[] = [];
    while (times.length < PROBES) {
      const start = performance.now();
      await client.query("select");
      times.push(performance.now() - start);
    }
    return median(times);
  } finally {
    await client.end();
  }
}
