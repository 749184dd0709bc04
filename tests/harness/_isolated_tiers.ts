/**
 * The scenario of `isolated_tiers_test.ts`. It runs in the namespace of the database, the only one from which all
 * web servers can be reached. Its arguments are the way to the database, and the hosts as JSON.
 */
import { assert, assertEquals, assertMatch, fail } from "@std/assert";
import { z } from "zod";
import { PgBouncer, Postgres } from "../../devts/postgres/_server.ts";
import { type Place, ranBy, stop, Tiers } from "../../examples/tests/_tiers.ts";
import { eventually } from "../../node/tests/_support.ts";

const CLI = new URL("../../devts/cli/mod.ts", import.meta.url).pathname;
const CARTS = ["ada", "bob", "cyd", "dan", "eve", "fay"];

const [way, json = ""] = Deno.args;
const hosts = z.array(
  z.object({ through: z.array(z.string()), host: z.string(), hub: z.string() }),
).parse(JSON.parse(json));

await using stack = new AsyncDisposableStack();
const database = stack.use(await Postgres.start({ "listen_addresses": "*" }));
await database.write("data/pg_hba.conf", "host all all all md5\n");
await database.restart();
const { url } = way === "directly"
  ? database
  : stack.use(await PgBouncer.start(database, "*"));
const tiers = stack.use(new Tiers());

/** Returns a host that no process has used. */
function newPlace(): Required<Place> {
  const { hub, ...host } = hosts.shift() ?? fail("no host is left");
  const env = { RELAY: "true", CLUSTER_LISTEN: "" };
  return { ...host, url: url.replace("127.0.0.1", hub), env };
}

/** Runs a program on a host, with the two variables, and resolves to its output. */
async function run(
  { through, url }: Required<Place>,
  ...args: string[]
): Promise<string> {
  const [command = "", ...prefix] = through;
  const { code, stdout, stderr } = await new Deno.Command(command, {
    args: [...prefix, ...args],
    env: { DATABASE_URL: url, CLUSTER_SECRET: tiers.secret },
  }).output();
  assertEquals(code, 0, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}

/** The message begins with the line, as reports show only its start. */
function assertNotLogged(pattern: RegExp): void {
  const line = tiers.log.split("\n").find((line) => pattern.test(line));
  assert(line === undefined, `${line}\n\n${tiers.log}`);
}

const firstPlace = newPlace();
const workers = [
  await tiers.startWorker(firstPlace),
  await tiers.startWorker(newPlace()),
];
let web = await tiers.startWeb(newPlace());
assertEquals(await run(firstPlace, "ss", "-Hlntu"), "", "a worker has a port");

/** What the web tier has acknowledged. */
const work: string[] = [];
const items = new Map(CARTS.map((cart): [string, string[]] => [cart, []]));
let requests = 0;

/** Uses every feature, again and again, until a disturbance is over and each cart was used after it. */
async function underLoad(disturb: () => Promise<unknown>): Promise<void> {
  const server = web;
  await using watch = server.watch("ada");
  let end = Infinity;
  const load = async (): Promise<void> => {
    while (requests < end) {
      const item = `item${++requests}`;
      const cart = CARTS[requests % CARTS.length] ?? "";
      const { status, body } = await server.addToCart(cart, item);
      assertEquals(status, 200, `${JSON.stringify(body)}\n${tiers.log}`);
      items.get(cart)?.push(item);
      work.push(...await server.submit(item));
    }
  };
  await Promise.all([
    load(),
    disturb().finally(() => end = requests + CARTS.length),
  ]);
  await eventually(() => watch.items?.join() === items.get("ada")?.join());
}

await underLoad(async () => {
  for (const old of workers.splice(0)) {
    workers.push(await tiers.startWorker(newPlace()));
    assertEquals(await stop(old, "SIGTERM"), 0);
  }
});
const oldWeb = web;
web = await tiers.startWeb(newPlace());
await underLoad(async () =>
  assertEquals(await stop(oldWeb.process, "SIGTERM"), 0)
);
await tiers.done(work);
assertNotLogged(/ERROR|WARN/);

await underLoad(async () => {
  await stop(workers.shift() ?? fail(), "SIGKILL");
  workers.push(await tiers.startWorker(newPlace()));
});
await tiers.done([...work, ...CARTS.map((cart) => `alarm ${cart}`)]);
for (const [cart, { length }] of items) {
  assertEquals((await web.addToCart(cart, "last")).body, {
    result: length + 1,
  });
}
assertEquals(tiers.webs.flatMap(({ process }) => ranBy(process)), []);

const laptop = newPlace();
const devts = (...args: string[]): Promise<string> =>
  run(laptop, Deno.execPath(), "run", "-A", "--no-check", CLI, ...args);
assertMatch(await devts("jobs", "list"), /^mails +0 /m);
const saved = await devts("backup", `${database.folder}/shop.devts`);
assertMatch(saved, new RegExp(`^carts +${CARTS.length}$`, "m"));
assertNotLogged(/"cli-/);
