/** The example `tiers.ts`, as processes on PostgreSQL. */
import { assertEquals } from "@std/assert";
import { Postgres, POSTGRES_BIN } from "../../devts/postgres/_server.ts";
import { ranBy, stop, Tiers } from "../../examples/tests/_tiers.ts";
import { eventually } from "../../node/tests/_support.ts";

Deno.test({
  name: "workers run all work, and each tier goes on while the other is down",
  ignore: !POSTGRES_BIN,
  async fn(test) {
    await using database = await Postgres.start();
    await using tiers = new Tiers();
    const place = { url: database.url };

    const web = await tiers.startWeb(place);
    const early = await web.submit("early");
    await using cart = web.watch("ada");
    let worker = await tiers.startWorker(place);

    await test.step("the first worker does what the web tier has taken before", async () => {
      await tiers.done(early);
    });

    await test.step("a worker runs methods, alarms, jobs, consumers and steps", async () => {
      await eventually(() => cart.items !== null);
      assertEquals((await web.addToCart("ada", "tea")).body, { result: 1 });
      await tiers.done(["method tea", "alarm ada", ...await web.submit("a")]);
      await eventually(() => cart.items?.join() === "tea");
    });

    await test.step("without workers, work waits, and a call fails with the cause", async () => {
      assertEquals(await stop(worker, "SIGTERM"), 0);
      const second = await tiers.startWeb(place);
      const work = [...await web.submit("b"), ...await second.submit("c")];
      assertEquals((await web.addToCart("ada", "lost")).status, 504);
      await web.process.line(/add\(\) of Cart "ada".*without `callOnly`/);
      assertEquals(await stop(second.process, "SIGTERM"), 0);
      const isLate = (line: string): boolean => /WARN.*drain/.test(line);
      assertEquals(second.process.lines.filter(isLate), []);
      worker = await tiers.startWorker(place);
      await tiers.done(work);
    });

    await test.step("after a kill of the only worker, the next one continues, and so does a watch", async () => {
      await stop(worker, "SIGKILL");
      const work = await web.submit("d");
      worker = await tiers.startWorker(place);
      await tiers.done(work);
      assertEquals((await web.addToCart("ada", "milk")).body, { result: 2 });
      await eventually(() => cart.items?.join() === "tea,milk");
    });

    await test.step("without web servers, a worker does what they have left", async () => {
      await stop(worker, "SIGTERM");
      const work = await web.submit("e");
      await stop(web.process, "SIGKILL");
      await tiers.startWorker(place);
      await tiers.done(work);
    });

    assertEquals(tiers.webs.flatMap(({ process }) => ranBy(process)), []);
  },
});
