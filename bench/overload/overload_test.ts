/** A short overload of all features, on real servers. It checks totals, and no times. */
import { assert, assertEquals } from "@std/assert";
import { POSTGRES_BIN } from "../../tests/harness/_postgres.ts";
import { pause } from "../harness/serve.ts";
import { askAll, startServers, STORAGES, sum, WORKS } from "./cluster.ts";

for (const storage of STORAGES) {
  Deno.test({
    name:
      `in an overload on ${storage}, all that is acknowledged happens, and nothing that is refused`,
    ignore: storage === "postgres" && !POSTGRES_BIN,
    async fn() {
      await using stack = new AsyncDisposableStack();
      const servers = await startServers(stack, storage, { isAudited: 1 });
      const idsOf = async (
        verb: string,
        name: string,
      ): Promise<Set<string>> => {
        const texts = (await askAll(servers, verb)).map((one) =>
          one.text(name)
        );
        const isWrite = (id: string): boolean => !/^(?:searches|$)/.test(id);
        return new Set(
          texts.flatMap((text) => text.split(",")).filter(isWrite),
        );
      };
      const work = WORKS.join();
      // One server makes the load, as other tests share the machine.
      const caller = servers.slice(0, 1);
      await askAll(caller, "peak", { work, rate: 5_000, refused: 200 });
      const ends = await askAll(caller, "settled");
      const done = await idsOf("ids", "done");
      const refused = await idsOf("ids", "refused");

      while (!done.isSubsetOf(await idsOf("ids", "ran"))) await pause(500);
      const stored = await idsOf("stored", "keys");
      const ran = (await idsOf("ids", "ran")).union(stored);
      assertEquals([...refused.intersection(ran)], []);
      // On a busy machine, operations time out, and these may have run.
      const unknown = ran.difference(done);
      assert(unknown.size <= sum(ends, "failed"), [...unknown].join());
      const calls = [...done].filter((id) => id.startsWith("calls"));
      assertEquals(stored.difference(unknown), new Set(calls));
    },
  });
}
