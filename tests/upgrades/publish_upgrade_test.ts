/** A file that 0.4.0 has used after a rollback. That release knows no outbox of objects. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sqlite } from "@devts/devts/storage/sqlite";
import { eventually } from "../../node/tests/_support.ts";
import { checkoutOf } from "../harness/released.ts";

const root = await checkoutOf("0.4.0");

/** Runs until the alarm of the concert has fired, and is deleted. */
const OLD_SERVER = `
import { createNode } from "@devts/devts";
import { KeyedObject, objects } from "@devts/devts/objects";
import { sqlite } from "@devts/devts/storage/sqlite";
const storage = sqlite(Deno.args[0]);
await using node = createNode({ cluster: "shop", id: "a", storage, logLevel: "none" });
const concerts = node.use("concerts", objects(class Concert extends KeyedObject {
  hasAlarm() { return this.alarm !== null; }
}));
while (await concerts.get("opera").hasAlarm()) await new Promise((go) => setTimeout(go, 20));
`;

function serverOf(file: string) {
  const storage = sqlite(file);
  const node = createNode({
    cluster: "shop",
    id: "a",
    storage,
    logLevel: "none",
  });
  const mails = node.use("mails", jobs<number>({ maxJobs: 1 }));
  class Concert extends KeyedObject {
    sell(): void {
      for (const seat of [1, 2, 3]) this.publish(mails, seat);
    }
  }
  const concerts = node.use("concerts", objects(Concert));
  return { mails, concerts, [Symbol.asyncDispose]: () => node.close() };
}

Deno.test({
  name:
    "items whose alarm an owner of 0.4.0 has fired are sent after the upgrade, without a call of their object",
  ignore: root === null,
  async fn() {
    assert(root !== null);
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const file = `${folder}/shop.db`;
    {
      await using server = serverOf(file);
      await server.concerts.get("opera").sell();
      await eventually(() => server.concerts.counters.publishErrors > 0);
    }
    await Deno.writeTextFile(new URL("old_server.js", root), OLD_SERVER);
    const { success } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "old_server.js", file],
      cwd: root,
      stderr: "inherit",
    }).output();
    assert(success);

    await using server = serverOf(file);
    const sent: number[] = [];
    server.mails.work((seat) => void sent.push(seat));
    await eventually(() => sent.length === 3);
    assertEquals(sent, [1, 2, 3]);
  },
});
