/** Orders with children end right on real processes, whatever happens to their servers. */
import { assert, assertEquals } from "@std/assert";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { ROOT } from "../../tools/members.ts";
import { Server } from "../harness/postgres_fleet.ts";

const COMMAND: readonly string[] = [
  ...[Deno.execPath(), "run", "-A", "--no-check", "--config"],
  new URL("deno.json", ROOT).pathname,
  new URL("../harness/orders_program.ts", import.meta.url).pathname,
];
const KINDS = ["plain", "cancelled", "heavy", "cancelled", "rejected"];
const IDS = Array.from({ length: 500 }, (_, n) => `${n} ${KINDS[n % 5]}`);
/** The orders that pass their approval before the deploy, and after it. */
const [OLD, NEW] = [IDS.slice(0, 250), IDS.slice(250)];

/** Returns the number of parcels that an order must deliver, and its sorted effects. */
function endOf(id: string): string {
  const check = NEW.includes(id) ? "check," : "";
  if (id.endsWith("rejected")) return "0: ";
  if (id.endsWith("plain")) return `2: book,book,${check}pay`;
  if (id.endsWith("heavy")) return `1: book,${check}pay,refund 1`;
  return `cancelled: book,book,${check}pay,recall,refund 1`;
}

function approved(ids: readonly string[]): string[] {
  return ids.filter((id) => !id.endsWith("rejected"));
}

Deno.test({
  name:
    "500 orders end right through kills, cancels, a patched deploy and a restore",
  ignore: POSTGRES_BIN === undefined,
}, async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const [file, secret] = [`${folder}/shop.devts`, encodeSecret(createSecret())];
  let { url } = stack.use(await Postgres.start());
  const start = async (role: string): Promise<Server> => {
    const server = stack.use(new Server([...COMMAND, url, secret, role]));
    await server.ask("owned");
    return server;
  };
  let workers = await Promise.all([start("old"), start("old")]);
  let web = await start("web");
  /** Sends a command to the web tier, and stops the oldest worker while the orders act on it. */
  const replace = async (
    signal: Deno.Signal,
    role: string,
    ...[verb = "", ...ids]: string[]
  ): Promise<void> => {
    const [[oldest, other], next] = [workers, await start(role)];
    workers = [other, next];
    await web.ask(verb, ...ids);
    oldest.signal(signal);
    await oldest.exited;
  };

  await web.ask("start", ...IDS);
  await replace("SIGKILL", "old", "vote", ...OLD);
  await web.ask("booked", ...approved(OLD));
  await replace("SIGTERM", "patched", "deliver", ...approved(OLD.slice(0, 60)));
  await replace(
    "SIGTERM",
    "patched",
    "deliver",
    ...approved(OLD.slice(60, 120)),
  );
  await web.ask("vote", ...NEW);
  await replace("SIGKILL", "patched", "deliver", ...approved(OLD.slice(120)));
  await web.ask("booked", ...approved(NEW));

  // The backup has cancels and answers that are under way.
  await web.ask("deliver", ...approved(NEW.slice(0, 100)));
  const [warnings] = await Promise.all([
    web.ask("backup", file),
    web.ask("deliver", ...approved(NEW.slice(100, 200))),
  ]);
  assertEquals(warnings, []);
  await Promise.all([web, ...workers].map((server) => server.kill()));
  ({ url } = stack.use(await Postgres.start()));
  workers = await Promise.all([start("patched"), start("patched")]);
  web = await start("web");
  assertEquals(await web.ask("restore", file), []);
  assert(Number(await web.ask("parcels", "running")) > 0);
  await web.ask("deliver", ...approved(NEW.slice(100)));

  const log = (): string => workers.map(({ log }) => log.slice(-2_000)).join();
  assertEquals(await web.ask("end", ...IDS), IDS.map(endOf), log());
  assertEquals(await web.ask("parcels", "running"), 0);
  assertEquals(await web.ask("parcels", "cancelled"), 200);
});

Deno.test({
  name:
    "failed runs are cancelled, and one retryAll of a queue continues the others, through kills",
  ignore: POSTGRES_BIN === undefined,
}, async () => {
  await using stack = new AsyncDisposableStack();
  const { url } = stack.use(await Postgres.start());
  const secret = encodeSecret(createSecret());
  const start = async (role: string): Promise<Server> => {
    const server = stack.use(new Server([...COMMAND, url, secret, role]));
    await server.ask("owned");
    return server;
  };
  const [first, second, _last, web] = await Promise.all([
    start("old"),
    start("old"),
    start("old"),
    start("web"),
  ]);
  const ids = Array.from({ length: 100 }, (_, n) => `gift ${n}`);
  const [withdrawn, kept] = [ids.slice(0, 50), ids.slice(50)];
  await web.ask("give", ...ids);
  assertEquals(await web.ask("given", "failed", ...ids), ids.map(() => "pay"));

  // Each kill meets requests on their way through the trees.
  await web.ask("withdraw", ...withdrawn);
  await first.kill();
  assert(Number(await web.ask("reprint")) >= kept.length);
  await second.kill();
  assertEquals(
    await web.ask("given", "done", ...kept),
    kept.map(() => "pay,print,send"),
  );
  assertEquals(
    await web.ask("given", "cancelled", ...withdrawn),
    withdrawn.map(() => "pay,unwrap,refund"),
  );
});
