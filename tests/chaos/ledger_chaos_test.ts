/**
 * The ledger of the examples stays exact on real processes, whatever fails. `SECONDS=300` adds that time of random
 * faults on each storage.
 */
import { assert, assertEquals } from "@std/assert";
import { DatabaseAddress } from "../../devts/postgres/_proxy.ts";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { freePort } from "../../tools/runner/_ports.ts";
import { Bank } from "../harness/_bank.ts";

const SECONDS = Number(Deno.env.get("SECONDS") ?? 0);
const IDS = ["a", "b", "c"];

type Steps = Readonly<Record<string, () => Promise<void>>>;

/** Returns the faults that each storage suffers, and some of its own, in order. */
function faultsFor(bank: Bank, own: Steps = {}): Steps {
  const any = (): number => Math.floor(IDS.length * Math.random());
  const random = [
    () => bank.kill(any()),
    () => bank.killInHandlers(any()),
    () => bank.killOwner(Math.random() < 0.5 ? "queue" : "topic"),
    // The longest pauses outlast the lease of the topic.
    () => bank.pause(any(), 45_000 * Math.random() ** 2),
    () => bank.starve(15_000 * Math.random()),
    () => bank.deploy(any()),
    ...Object.values(own),
  ];
  return {
    "a kill in handlers": () => bank.killInHandlers(0),
    "a kill of the queue's owner": () => bank.killOwner("queue"),
    "a kill of the topic's owner": () => bank.killOwner("topic"),
    "a pause beyond the lease of jobs": () => bank.pause(1, 4_000),
    "starved servers": () => bank.starve(3_000),
    "a graceful deploy": () => bank.deploy(2),
    ...own,
    async "random faults, and the audit"() {
      const end = performance.now() + 1_000 * SECONDS;
      while (performance.now() < end) {
        await random[Math.floor(random.length * Math.random())]?.();
        await bank.progress();
      }
      await assertExact(bank);
    },
  };
}

async function assertExact(bank: Bank): Promise<void> {
  const faults = await bank.audit();
  const first = faults.slice(0, 40).join("\n");
  assert(
    faults.length === 0,
    `${faults.length} faults:\n${first}\n${bank.log}`,
  );
}

/** Runs steps under load, until one fails. */
async function run(
  test: Deno.TestContext,
  bank: Bank,
  steps: Steps,
): Promise<void> {
  await bank.open(IDS.length);
  for (const [name, step] of Object.entries(steps)) {
    if (!await test.step(name, () => bank.load().then(step))) return;
  }
}

function folderIn(stack: AsyncDisposableStack): string {
  return stack.adopt(
    Deno.makeTempDirSync(),
    (folder) => Deno.remove(folder, { recursive: true }),
  );
}

Deno.test({
  name: "a ledger on PostgreSQL stays exact in accounts, logs, topic and SQL",
  ignore: POSTGRES_BIN === undefined,
}, async (test) => {
  await using stack = new AsyncDisposableStack();
  const folder = folderIn(stack);
  let primary = await Postgres.start();
  stack.defer(() => primary[Symbol.asyncDispose]());
  const address = stack.use(await DatabaseAddress.of(primary));
  const { url } = address;
  const bank = stack.use(new Bank(() => ({ url, isPlain: false })));

  await run(test, bank, {
    ...faultsFor(bank, {
      async "a failover to a replica that has all commits"() {
        address.moveTo(null);
        await using old = primary;
        primary = await old.copy("standby");
        address.moveTo(primary);
      },
    }),
    async "a live backup with items in outboxes, and its restore"() {
      await bank.fillOutbox("queue");
      await bank.fillOutbox("topic");
      const long = "select from devts.rows where slot = 'dcold'";
      assertEquals((await sql(url, long)).length, 1, "the queue is long");
      await bank.recover(`${folder}/bank.devts`, "snapshot");
      await bank.load();
      await assertExact(bank);
    },
  });
});

Deno.test("a ledger on three SQLite replicas stays exact in accounts, logs and topic", async (test) => {
  await using stack = new AsyncDisposableStack();
  const folder = folderIn(stack);
  const port = freePort([0, 1, 2]);
  const addresses = Object.fromEntries(
    IDS.map((id, index) => [id, `tcp://127.0.0.1:${port + index}`]),
  );
  let disks = "first";
  const bank = stack.use(
    new Bank((index) => {
      const id = IDS[index] ?? "";
      return { id, addresses, file: `${folder}/${disks}-${id}.db` };
    }),
  );

  await run(test, bank, {
    ...faultsFor(bank),
    async "a freeze with items in outboxes, and a restore on empty disks"() {
      await bank.fillOutbox("queue");
      await bank.fillOutbox("topic");
      await bank.recover(`${folder}/bank.devts`, "freeze", () => {
        disks = "second";
      });
      await bank.load();
      await assertExact(bank);
    },
  });
});

Deno.test({
  name:
    "with awaited calls and plain SQL, one kill in handlers loses money, and doubles transfers and rows",
  ignore: POSTGRES_BIN === undefined,
}, async () => {
  await using database = await Postgres.start();
  await using bank = new Bank(() => ({ url: database.url, isPlain: true }));
  await bank.open(1);
  assertEquals(await bank.audit(), [], "it is exact while nothing fails");

  await bank.load();
  await bank.killInHandlers(0);
  const damages = [
    /^money: the total is off by -/,
    /^log: lacks transfer/,
    /^log: has an extra payout/,
    /^log: has an extra fee/,
    /^payouts: has an extra payout/,
  ];
  const missing = (faults: string[]): RegExp[] =>
    damages.filter((damage) => !faults.some((fault) => damage.test(fault)));
  const faults = await bank.audit((found) => missing(found).length === 0);
  assertEquals(missing(faults), [], faults.join("\n"));
});
