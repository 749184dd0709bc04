/** A file that 0.4.0 has used after a rollback. That release knows no outbox of objects. */
import { assert, assertEquals } from "@std/assert";
import { eventually } from "../../node/tests/_support.ts";
import { concertsOf } from "../harness/concerts_program.ts";
import { PREVIOUS, runWith, sharedCheckoutOf } from "../harness/released.ts";

const PROGRAM = new URL("../harness/concerts_program.ts", import.meta.url);
const previous = await sharedCheckoutOf(PREVIOUS);
const root = await sharedCheckoutOf("0.4.0");

Deno.test({
  name:
    "items whose alarm an owner of 0.4.0 has fired are sent after the upgrade, without a call of their object",
  ignore: root === null,
  async fn() {
    assert(previous && root);
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const file = `${folder}/shop.db`;
    await runWith(previous, PROGRAM, file, "sell");
    await runWith(root, PROGRAM, file, "wait");

    await using server = concertsOf(file);
    const sent: number[] = [];
    server.mails.work((seat) => void sent.push(seat));
    await eventually(() => sent.length === 3);
    assertEquals(sent, [1, 2, 3]);
  },
});
