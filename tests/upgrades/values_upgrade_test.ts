/** The previous release reads the values that this one stores and sends. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { eventually } from "../../node/tests/_support.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";
import {
  joinReleased,
  serverOf,
  useFeatures,
} from "../harness/values_program.ts";

const root = await sharedCheckoutOf(PREVIOUS);

class Row {
  pdf = Buffer.of(1);
  price = { toJSON: (): string => "9.90" };
  _client = {};
}

Deno.test({
  name: `${PREVIOUS} reads converted results, buffers and skipped arguments`,
  ignore: root === null,
  async fn() {
    assert(root !== null);
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const file = `${folder}/a.db`;
    const rows = Object.defineProperty([new Row()], "count", { value: 1 });
    {
      await using node = serverOf(file);
      const { queue, runs } = useFeatures(node, [rows, undefined]);
      await node.listen("tcp://127.0.0.1:0");
      await node.start();
      await using _worker = queue.work(() => rows);
      await queue.result(await queue.add(null, { id: "job" }));
      await runs.start(undefined, { id: "run" });
      await eventually(async () => (await runs.get("run"))?.steps.length === 2);
    }

    const node = await joinReleased(stack, root, file);
    const { describers, queue, runs } = useFeatures(node);
    const describer = describers.get("a");

    const bytes = Deno.inspect(Buffer.of(1));
    const read = `[ { pdf: ${bytes}, price: "9.90" } ]`;
    assertEquals(await describer.resultOf("job"), read);
    await runs.send("run", "go");
    assertEquals(await runs.result("run"), `[ ${read}, undefined ]`);
    assertEquals(await describer.describe(Buffer.of(1)), `[ ${bytes} ]`);
    assertEquals(await queue.result(await queue.add(Buffer.of(1))), bytes);
    assertEquals(
      await queue.result(await queue.add({ pdf: Buffer.of(1) })),
      `{ pdf: ${bytes} }`,
    );
    assertEquals(await describer.describe(undefined, 2), "[ undefined, 2 ]");
    await assertRejects(() => describer.fail(), Error, "no funds");
  },
});
