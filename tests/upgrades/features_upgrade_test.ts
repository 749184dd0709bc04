/** Jobs, topics, workflows and published items in a cluster of the previous release and this version, with either in each role. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { eventually } from "../../node/tests/_support.ts";
import { ROOT } from "../../tools/members.ts";
import { FeatureProcess } from "../harness/_feature_process.ts";
import type { Json } from "../harness/json.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/features_program.ts", import.meta.url);
const ROOTS = { old: await sharedCheckoutOf(PREVIOUS), new: ROOT };
const LATER = { delay: 1e7 };

type Version = keyof typeof ROOTS;

/** A process of `features_program.ts`. */
class Server extends FeatureProcess {
  constructor(url: string, version: Version, role: "owner" | "worker") {
    super(ROOTS[version] ?? ROOT, PROGRAM, url, version, role);
  }

  /** Resolves once its consumer has handled exactly these messages. */
  async consumes(...texts: string[]): Promise<void> {
    const consumed = async (): Promise<Json[]> =>
      [await this.ask("program.consumed")].flat();
    await eventually(async () => (await consumed()).length >= texts.length);
    assertEquals((await consumed()).sort(), texts.sort());
  }
}

for (const [first, other] of [["old", "new"], ["new", "old"]] as const) {
  Deno.test({
    name:
      `the ${first} version owns what the ${other} one calls and processes, and then they swap`,
    ignore: ROOTS.old === null || !POSTGRES_BIN,
    async fn(test) {
      await using database = await Postgres.start();
      const { url } = database;
      await using owner = new Server(url, first, "owner");
      await owner.ask("mails.counts");
      await using worker = new Server(url, other, "worker");
      const add = (id: string, kind: string, options = {}): Promise<Json> =>
        worker.ask("mails.add", kind, { id, ...options });

      await test.step("jobs are retried, postponed, and repaired", async () => {
        for (const kind of ["plain", "flaky", "busy", "broken"]) {
          await add(kind, kind, { key: kind });
        }
        const result = (id: string) => worker.ask("mails.result", id);
        assertEquals(
          await Promise.all(["plain", "flaky", "busy"].map(result)),
          [`${other} 1`, `${other} 2`, `${other} 1`],
        );
        await assertRejects(() => result("broken"), Error, "broken");
        assertEquals(await worker.ask("mails.retry", "broken"), true);
        assertEquals(await result("broken"), `${other} 1`);
        await add("again", "broken");
        await assertRejects(() => result("again"), Error, "broken");
        assertEquals(await worker.ask("mails.retryAll"), 1);
        assertEquals(await result("again"), `${other} 1`);
      });

      await test.step("jobs are listed, changed, paused and scheduled", async () => {
        for (const id of ["a", "b", "c"]) await add(id, "plain", LATER);
        await worker.ask("mails.pause");
        assertEquals(await worker.ask("mails.cancel", "a"), true);
        await worker.ask("mails.update", "b", { priority: 1 });
        assertEquals(await worker.ask("mails.promoteAll"), 2);
        assertEquals(await worker.each("id", "mails.list", "ready"), [
          "b",
          "c",
        ]);
        assertEquals(await worker.ask("mails.removeAll", "ready"), 2);
        await worker.ask("mails.resume");
        const options = { data: "plain", overlap: "skip" };
        await worker.ask("mails.schedule", "yearly", "0 2 1 1 *", options);
        assertEquals(await worker.each("overlap", "mails.schedules"), ["skip"]);
      });

      await test.step("an object publishes to the queue and the topic", async () => {
        await worker.ask("orders.publish", "flaky");
        await worker.ask("concert.buy", "seat");
        await worker.consumes("flaky", "seat");
        assertEquals(await worker.ask("mails.result", "seat"), `${other} 1`);
      });

      await test.step("a job, a run and the topic continue after the swap", async () => {
        await add("later", "plain", LATER);
        await worker.ask("flows.start", "", { id: "run" });
        await eventually(async () => {
          const { steps } = propertiesOf(await worker.ask("flows.get", "run"));
          return Array.isArray(steps) && steps.length === 2;
        });
        worker.signal("SIGTERM");
        assertEquals(await worker.exited, 0, worker.log);
        await owner.ask("orders.publish", "meanwhile");
        await using nextOwner = new Server(url, other, "owner");
        await nextOwner.ask("concert.buy", "next seat");
        owner.signal("SIGTERM");
        assertEquals(await owner.exited, 0, owner.log);
        await using next = new Server(url, first, "worker");
        await next.ask("flows.send", "run", "go");
        assertEquals(await next.ask("flows.result", "run"), [first, other]);
        assertEquals(await next.ask("mails.promoteAll"), 1);
        for (const id of ["later", "next seat"]) {
          assertEquals(await next.ask("mails.result", id), `${first} 1`);
        }
        await next.consumes("meanwhile", "next seat");
        for (const { log } of [owner, worker, nextOwner, next]) {
          assert(!log.includes("Upgrade all servers"), log);
        }
      });
    },
  });
}
