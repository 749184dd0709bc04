/** An owner of 0.6.0 knows no reads. Handlers of definitions must still go on during the upgrade. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { define, DefinedObject, mount } from "@devts/devts/define";
import { memoryStorage } from "@devts/devts/storage";
import { Log } from "../node/tests/_support.ts";
import { sharedCheckoutOf } from "./harness/released.ts";

const SERVER = new URL("./harness/stock_server.ts", import.meta.url);
const root = await sharedCheckoutOf("0.6.0");

class Stock extends DefinedObject {
  free(): number {
    return 0;
  }
}

Deno.test({
  name: "a job reads an object of 0.6.0 in its first attempt, with a warning",
  ignore: root === null,
  async fn() {
    await using server = new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "-A",
        "--config",
        `${root?.pathname}deno.json`,
        SERVER.pathname,
      ],
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const output = server.stdout.getReader();
    const join = new TextDecoder().decode((await output.read()).value);
    await using stack = new AsyncDisposableStack();
    stack.defer(() => output.cancel().then(() => server.stdin.close()));

    const stock = define.objects("stock", Stock, { voters: ["old"] });
    const looks = define.jobs(
      "looks",
      (key: string, { read }) => read(stock.at(key)).free(),
      {
        attempts: 1,
        voters: ["new"],
        storage: memoryStorage(),
      },
    );
    const logger = new Log();
    await using node = createNode({ cluster: "stock", id: "new", logger });
    const app = mount(node, { stock, looks });
    await node.start({ listen: "tcp://127.0.0.1:0", join });
    await app.stock.ready;
    assertEquals(await app.looks.result(await app.looks.add("tea")), 7);
    assert(logger.of("warn").some((line) => line.includes("is a plain call")));
  },
});
