/**
 * Work that one release has begun, the other one finishes, through an upgrade and its rollback. The worker always runs
 * another release than an owner.
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { Postgres, POSTGRES_BIN, sql } from "../harness/_postgres.ts";
import { FeatureProcess } from "../harness/_feature_process.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/effects_program.ts", import.meta.url);
const previous = await sharedCheckoutOf(PREVIOUS);
const ROOTS = { old: previous ?? ROOT, new: ROOT };
/** The kinds of work that insert a fee for each order. */
const KINDS = ["step", "job", "child", "message"];

type Version = keyof typeof ROOTS;

/** The servers of `effects_program.ts`, and the orders that they have not finished. */
class Shop extends AsyncDisposableStack {
  readonly #url: string;
  #open: string[] = [];
  /** The cursor after the entries of the bank's log that were checked. */
  #cursor = "";

  constructor(url: string) {
    super();
    this.#url = url;
  }

  async start(
    version: Version,
    role: "owner" | "worker",
  ): Promise<FeatureProcess> {
    const server = this.use(
      new FeatureProcess(ROOTS[version], PROGRAM, this.#url, version, role),
    );
    // It answers once it has started.
    await server.ask("program.hasShare");
    return server;
  }

  /** Starts orders, and resolves once each kind of their work has committed its `once`. */
  async begin(worker: FeatureProcess, name: string, count = 2): Promise<void> {
    const ids = Array.from({ length: count }, (_, n) => `${name}-${n}`);
    for (const id of ids) await worker.ask("orders.start", id, { id });
    this.#open.push(...ids);
    await eventually(async () =>
      (await sql(this.#url, "select from fees")).length >=
        KINDS.length * this.#open.length
    );
  }

  /** Lets the open orders finish, and checks that each fee, result and durable call is there once. */
  async finish(worker: FeatureProcess): Promise<void> {
    const ids = this.#open.splice(0);
    const entriesOf = (...kinds: string[]): string[] =>
      ids.flatMap((id) => kinds.map((kind) => `${kind} ${id}`)).sort();
    await sql(this.#url, "update fees set is_approved = true");
    const results = await Promise.all(
      ids.map((id) => worker.ask("orders.result", id)),
    );
    const options = {
      follow: false,
      ...this.#cursor && { after: this.#cursor },
    };
    const read = (field: string): Promise<unknown[]> =>
      worker.each(field, "accounts.read", "bank", options);
    const entries = entriesOf("method", ...KINDS);
    await eventually(async () => (await read("data")).length >= entries.length);
    assertEquals((await read("data")).sort(), entries);
    this.#cursor = String((await read("cursor")).at(-1));

    const fees = await sql(this.#url, "delete from fees returning *");
    assertEquals(fees.map(({ what }) => what).sort(), entriesOf(...KINDS));
    const versions = new Map(fees.map(({ what, version }) => [what, version]));
    assertEquals<unknown>(
      results,
      ids.map((id) => ({
        step: versions.get(`step ${id}`),
        job: versions.get(`job ${id}`),
        child: versions.get(`child ${id}`),
        refusals: ["no address", "no address"],
      })),
    );
  }

  /** Checks that the command line of a release shows each feature of an owner of the other one. */
  async inspect(version: Version, owner: Version): Promise<void> {
    const cli = new URL("devts/cli/mod.ts", ROOTS[version]).pathname;
    const outputs: Record<string, RegExp> = {
      "objects call accounts bank owner": new RegExp(owner),
      "objects keys accounts": /bank/,
      "jobs list labels failed": /no address/,
      "topics list": /fees/,
      [`workflows show orders ${this.#open[0]}`]: /no parcel/,
      "stuck list --json": /^\[\]$|^$/,
    };
    for (const [command, expected] of Object.entries(outputs)) {
      const { success, stdout, stderr } = await new Deno.Command(
        Deno.execPath(),
        {
          args: ["run", "-A", cli, ...command.split(" "), "--cluster", "shop"],
          env: { DATABASE_URL: this.#url },
        },
      ).output();
      assert(success, `${command}: ${new TextDecoder().decode(stderr)}`);
      assertMatch(new TextDecoder().decode(stdout).trim(), expected);
    }
  }
}

async function stop(...servers: FeatureProcess[]): Promise<void> {
  for (const server of servers) {
    server.signal("SIGTERM");
    assertEquals(await server.exited, 0, server.log);
    assert(
      !/wait for a deploy|no such method|compact waits/.test(server.log),
      server.log,
    );
  }
}

/** Gives a new key two values, and checks that compaction leaves the last one of each of the `keys`. */
async function compact(
  worker: FeatureProcess,
  topic: Version,
  ...keys: string[]
): Promise<void> {
  for (const data of ["first", "last"]) {
    await worker.ask(`${topic}Prices.publish`, data, {
      key: keys.at(-1) ?? "",
    });
  }
  await eventually(async () => {
    const { compacted, end } = propertiesOf(
      await worker.ask(`${topic}Prices.stats`),
    );
    return compacted === end;
  });
  assertEquals(
    await worker.each("key", `${topic}Prices.read`, {
      from: "start",
      follow: false,
    }),
    keys,
  );
}

Deno.test({
  name:
    `once, durable calls, children, logs, compaction and the command line work beside ${PREVIOUS}`,
  ignore: previous === null || !POSTGRES_BIN,
}, async (test) => {
  await using database = await Postgres.start();
  await sql(
    database.url,
    "create table fees (what text, version text, is_approved boolean)",
  );
  await using shop = new Shop(database.url);
  let oldOwner = await shop.start("old", "owner");
  let newOwner: FeatureProcess;
  let worker = await shop.start("new", "worker");

  const steps: Record<string, () => Promise<void>> = {
    async "the old release owns all keys"() {
      await shop.begin(worker, "old");
      await compact(worker, "new", "a");
      await shop.inspect("new", "old");
    },
    async "this version takes over, and finishes the open work"() {
      newOwner = await shop.start("new", "owner");
      await stop(worker, oldOwner);
      worker = await shop.start("old", "worker");
      await shop.finish(worker);
      await shop.begin(worker, "new");
      await compact(worker, "new", "a", "b");
      await compact(worker, "old", "a");
      assertEquals(await worker.ask("program.view", "old"), ["last"]);
      await shop.inspect("old", "new");
    },
    async "after a rollback, the old release finishes the open work"() {
      oldOwner = await shop.start("old", "owner");
      await stop(worker, newOwner);
      worker = await shop.start("new", "worker");
      await shop.finish(worker);
      await compact(worker, "new", "a", "b", "c");
      assertEquals(await worker.ask("program.view", "new"), [
        "last",
        "last",
        "last",
      ]);
      await compact(worker, "old", "a", "b");
    },
    async "both own keys, so parents, children and objects call across the releases"() {
      newOwner = await shop.start("new", "owner");
      await eventually(async () =>
        await newOwner.ask("program.hasShare") === true
      );
      await shop.begin(worker, "both", 24);
      await shop.finish(worker);
      await stop(worker, oldOwner, newOwner);
    },
  };
  for (const [name, step] of Object.entries(steps)) {
    if (!await test.step(name, step)) return;
  }
});
