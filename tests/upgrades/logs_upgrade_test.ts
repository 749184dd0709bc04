/** After a rollback of devts and of the application, a class has no log. The old server keeps the entries, and readers learn why it cannot answer. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { Node } from "@devts/devts";
import {
  LogObject,
  type LogObjects,
  ObjectError,
  objects,
} from "@devts/devts/objects";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";
import { joinReleased, serverOf } from "../harness/values_program.ts";

const root = await sharedCheckoutOf(PREVIOUS);

/** The next version of that program's class. */
class Describer extends LogObject<string> {
  fill(count: number): void {
    for (let i = 0; i < count; i++) {
      this.log.append(`${this.log.end}`.padEnd(10_000));
    }
  }
  mark(name: string): string[] {
    this.store.set(name, true);
    return this.store.entries().map(([name]) => name);
  }
}

function use(node: Node): LogObjects<Describer> {
  return node.use("describers", objects(Describer));
}

Deno.test({
  name:
    `${PREVIOUS} changes a key with a log and keeps that, and its readers fail loudly`,
  ignore: root === null,
  async fn() {
    assert(root !== null);
    await using outer = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    outer.defer(() => Deno.remove(folder, { recursive: true }));
    const file = `${folder}/a.db`;
    const serve = async (
      work: (all: LogObjects<Describer>) => Promise<void>,
    ): Promise<void> => {
      await using node = serverOf(file);
      const describers = use(node);
      await node.start({ listen: "tcp://127.0.0.1:0" });
      await work(describers);
    };
    await serve((describers) => describers.get("a").fill(30));
    {
      await using stack = new AsyncDisposableStack();
      const node = await joinReleased(stack, root, file);
      const describers = use(node);
      assertEquals(await describers.get("a").mark("old"), ["old"]);
      await assertRejects(
        () => describers.read("a").next(),
        ObjectError,
        "no such method",
      );
    }
    await serve(async (describers) => {
      await describers.get("a").fill(1);
      assertEquals(await describers.get("a").mark("new"), ["new", "old"]);
      assertEquals(
        await Array.fromAsync(
          describers.read("a", { follow: false }),
          ({ data }) => Number(data),
        ),
        Array.from({ length: 31 }, (_, n) => n),
      );
    });
  },
});
