/**
 * The marketplace keeps its totals on real processes, while it moves from `node.use` to definitions.
 * `SECONDS=300` adds that time of random kills, deploys and rollbacks.
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { type Program, Servers } from "../../examples/tests/_servers.ts";
import {
  audit,
  isSettled,
  startAuditor,
} from "../../examples/tests/marketplace/_audit.ts";
import { Clients, ERASED } from "../../examples/tests/marketplace/_clients.ts";
import { MockProvider } from "../../examples/tests/marketplace/_provider.ts";
import { eventually } from "../../node/tests/_support.ts";

const SECONDS = Number(Deno.env.get("SECONDS") ?? 0);

Deno.test({
  name:
    "the marketplace keeps its totals through kills and a rolling deploy to definitions",
  ignore: POSTGRES_BIN === undefined,
}, async (test) => {
  const defined: Program = "marketplace/main.ts";
  const plain: Program = "tests/marketplace/_released.ts";
  await using database = await Postgres.start();
  await using provider = new MockProvider();
  await using servers = new Servers(plain, {
    DATABASE_URL: database.url,
    PROVIDER_URL: provider.url,
  });
  await using clients = new Clients(servers);

  async function step(name: string, work: () => Promise<void>): Promise<void> {
    assert(await test.step(name, work), servers.lines.slice(-80).join("\n"));
  }
  async function progress(): Promise<void> {
    await servers.ready();
    const goal = clients.finished + 12;
    await eventually(() => clients.finished >= goal);
  }
  async function deploy(id: number, program: Program): Promise<void> {
    assertEquals(await servers.signal(id, "SIGTERM"), 0);
    servers.start(id, program);
    await progress();
  }
  /** Kills servers while the provider has moved money, and the cluster does not know that yet. */
  async function kill(ids: number[], program: Program): Promise<void> {
    {
      using _ = provider.hold();
      const before = provider.requests;
      await eventually(() => provider.requests > before);
      await Promise.all(ids.map((id) => servers.signal(id, "SIGKILL")));
    }
    for (const id of ids) servers.start(id, program);
    await progress();
  }

  await servers.ready();
  await clients.open();
  // These runs wait through the whole deploy. There is one for each outcome.
  const waiting = await Promise.all(
    ["ada", "bob", "cem", ERASED].map((who) => clients.place(who)),
  );
  clients.load();
  await progress();

  await step("the first server is deployed", () => deploy(1, defined));
  await servers.get(1, "/devts/health");
  await step("an old server is killed", () => kill([2], plain));
  await step("the second server is deployed", () => deploy(2, defined));
  await clients.send(`DELETE /customers/${ERASED}`, 202);
  await step("a new server is killed", () => kill([1], defined));
  await step("the last server is deployed", () => deploy(3, defined));
  await step("random faults, and a kill of all servers", async () => {
    const end = performance.now() + 1_000 * SECONDS;
    while (performance.now() < end) {
      const id = 1 + Math.floor(3 * Math.random());
      const program = Math.random() < 0.5 ? plain : defined;
      await (Math.random() < 0.5 ? kill([id], program) : deploy(id, program));
    }
    await kill([1, 2, 3], defined);
  });

  await using auditor = await startAuditor(database.url);
  await step("the totals agree", async () => {
    await auditor.app.erasures.result(ERASED);
    await Promise.all([
      clients.stop(),
      ...waiting.map((plan) => clients.finish(plan)),
    ]);
    await eventually(() => isSettled(auditor, clients.plans));
    assertEquals(await audit(auditor, provider, clients.plans), []);
    assert(provider.payments.some(({ kind }) => kind === "payout"));
    // Clients retry at another server, which would hide an error that has lost its class.
    assertEquals(
      servers.lines.filter((line) =>
        /POST .* has failed: .*the order is/.test(line)
      ),
      [],
    );
  });
  await step("the audit finds a double booking", async () => {
    await auditor.app.sellers.get("sam").book(540, "order o0");
    assertMatch(
      (await audit(auditor, provider, clients.plans)).join("\n"),
      /^extra log: sam order o0 540\nextra balance: sam \S+\nmissing balance: sam \S+$/,
    );
  });
});
