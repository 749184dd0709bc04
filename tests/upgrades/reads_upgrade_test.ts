/** An owner of the previous release answers the reads of handlers, and refuses their changes. */
import { assertEquals, assertRejects } from "@std/assert";
import { createNode } from "@devts/devts";
import { define, DefinedObject, mount } from "@devts/devts/define";
import { memoryStorage } from "@devts/devts/storage";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const SERVER = new URL("../harness/stock_server.ts", import.meta.url);
const root = await sharedCheckoutOf(PREVIOUS);

class Stock extends DefinedObject {
  free(): number {
    return 0;
  }
  sellOut(): number {
    return 0;
  }
}

Deno.test({
  name: `a job reads an object of ${PREVIOUS}, and cannot change it`,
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
      (method: "free" | "sellOut", { read }) => read(stock.at("tea"))[method](),
      {
        attempts: 1,
        voters: ["new"],
        storage: memoryStorage(),
      },
    );
    await using node = createNode({
      cluster: "stock",
      id: "new",
      logLevel: "none",
    });
    const app = mount(node, { stock, looks });
    await node.start({ listen: "tcp://127.0.0.1:0", join });
    await app.stock.ready;
    const change = await app.looks.add("sellOut");
    await assertRejects(
      () => app.looks.result(change),
      Error,
      "it makes a change",
    );
    assertEquals(await app.looks.result(await app.looks.add("free")), 7);
  },
});
