/** The dashboard of a web tier and a worker tier on PostgreSQL, in a browser. */
import { createNode } from "@devts/devts";
import { inspect } from "@devts/devts/inspect";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { findChromium, openPage } from "../../examples/tests/_chromium.ts";

const credential = "a-credential-of-a-test";

const chromium = findChromium();

class Reminder extends KeyedObject {
  set(at: number): void {
    this.setAlarm(at);
  }
  override onAlarm(): void {
    throw new Error("no mail server");
  }
}

Deno.test({
  name:
    "the dashboard names the tiers, and shows the end of the workers and of the database as one problem each",
  ignore: chromium === null || POSTGRES_BIN === undefined,
}, async () => {
  await using database = await Postgres.start();
  const secret = crypto.getRandomValues(new Uint8Array(32));
  const create = (callOnly: boolean) => {
    const storage = postgres(database.url, { callOnly });
    const node = createNode({
      cluster: "shop",
      logLevel: "none",
      secret,
      storage,
    });
    node.use("mails", jobs<string>());
    const reminders = node.use("reminders", objects(Reminder));
    return { node, reminders, page: inspect(node, { credential }) };
  };
  const [worker, web] = [create(false), create(true)];
  await using _worker = worker.node;
  await using _web = web.node;
  for (const { node } of [worker, web]) {
    await node.start({ listen: "tcp://127.0.0.1:0" });
  }
  await web.reminders.get("ada").set(Date.now() - 3_600_000);
  await using server = Deno.serve({
    hostname: "127.0.0.1",
    port: 0,
    onListen() {},
  }, web.page);
  await using browser = await openPage(
    chromium ?? "",
    `http://name:${credential}@127.0.0.1:${server.addr.port}/`,
  );
  const shows = (id: string, pattern: RegExp): Promise<void> =>
    browser.until(
      `${pattern}.test(document.getElementById("${id}")?.innerText)`,
    );
  const hasOneProblem = (): Promise<void> =>
    browser.until(
      `document.getElementById("outages").children.length === 1 && !document.getElementById("problems")`,
    );
  await browser.press("header a", "Nodes");
  await shows("nodes", /web@[^]*worker@/);
  await browser.press("header a", "Application");

  await worker.node.close();
  await shows("outages", /No worker is running\s+The last one, worker@/);
  await hasOneProblem();
  // No owner is left to count the alarm.
  await shows("trends", /reminders\s+1 overdue alarm/);

  await database.crash();
  await shows("outages", /cannot use the database[^]*ECONNREFUSED/);
  await hasOneProblem();
  await database.restart();
});
