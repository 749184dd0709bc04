/** Storages of programs, which may use the identity of a table as a key, or post it to a worker. */
import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { coordination } from "@devts/node/coordination";
import { KeyedObject, objects } from "@devts/node/objects";
import { map } from "@devts/node/state";
import { memoryStorage, type Storage } from "@devts/node/storage";
import { jobs } from "@devts/devts/jobs";

Deno.test("the identity of a table is data: the same text each time, and a worker can get it", async () => {
  const opened: string[] = [];
  const inner = memoryStorage();
  const storage: Storage = {
    open(identity) {
      opened.push(JSON.stringify(structuredClone(identity)));
      return inner.open(identity);
    },
  };
  await using node = createNode({ cluster: "shop", id: "a", logLevel: "none" });
  const prices = node.use("prices", map<number>({ storage }));
  await prices.set("tea", 3, { durability: "fsync" });
  const locks = node.use("locks", coordination({ voters: ["a"], storage }));
  await locks.set("tea", 3);
  const options = { coordination: locks, storage };
  await node.use("carts", objects(class extends KeyedObject {}, options)).ready;
  const mails = node.use("mails", jobs<string, string>(options));
  mails.work((to) => to);
  await mails.result(await mails.add("ada"));
  assertEquals(
    opened.sort(),
    [
      "carts",
      "devts.processes",
      "locks",
      "mails/jobs",
      "mails/results",
      "prices",
    ].map((name) => JSON.stringify({ cluster: "shop", name })),
  );
});
