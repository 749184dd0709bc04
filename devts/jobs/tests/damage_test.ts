/** A damaged job in the only replica of its queue fails alone. */
import { assertEquals, assertMatch } from "@std/assert";
import { createNode } from "@devts/devts";
import { sqlite } from "@devts/devts/storage/sqlite";
import { memory } from "@devts/transport/memory";
import fs from "node:fs";
import { flipEach, tempFolder } from "../../../node/storage/_files.ts";
import { eventually } from "../../../node/tests/_support.ts";
import { jobsWith } from "../jobs.ts";
import type { Jobs } from "../mod.ts";
import { SIZES } from "../owner/sizes.ts";
import { TINY } from "./_database_cluster.ts";

const NUMBERS = Array.from({ length: 60 }, (_, n) => 10 + n);

for (const [kind, sizes] of Object.entries({ short: SIZES, long: TINY })) {
  Deno.test(`a ${kind} queue lists its damaged jobs as failed, and runs all others`, async () => {
    using folder = tempFolder();
    const path = `${folder.path}/a.db`;
    const serve = async (
      use: (mails: Jobs<string, void>) => Promise<void>,
    ): Promise<void> => {
      await using node = createNode({
        cluster: "shop",
        storage: sqlite(path),
        transport: memory(),
        logLevel: "none",
      });
      const mails = node.use("mails", jobsWith<string, void>({}, sizes));
      await node.start();
      await use(mails);
    };
    await serve(async (mails) => {
      for (const n of NUMBERS) await mails.add(`mail ${n}`, { id: `${n}` });
    });
    assertEquals(fs.readFileSync(path).includes("x/turn/"), kind === "long");
    flipEach(path, /mail (17|50)/g, 6);
    const sent: string[] = [];
    await serve(async (mails) => {
      mails.work((text) => void sent.push(text));
      await eventually(() => new Set(sent).size === NUMBERS.length - 2);
    });
    await serve(async (mails) => {
      const failed = await Array.fromAsync(mails.list("failed"));
      assertEquals(failed.map(({ id }) => id).sort(), ["17", "50"]);
      assertMatch(String(failed[0]?.error), /was damaged/);
      assertEquals(await mails.retry("17"), false);
      await mails.retryAll();
      assertEquals(await mails.remove("50"), true);
      mails.work(() => {});
      await mails.result(await mails.add("a new one"));
      assertEquals((await mails.get("17"))?.state, "failed");
    });
  });
}
