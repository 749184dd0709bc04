/** A node that records traces, beside a real server of the previous release without telemetry. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { HANDLER, inSection, TRACER, type Tracer } from "@devts/node/internal";
import { ObjectsProcess } from "../harness/objects_process.ts";
import { PREVIOUS, sharedCheckoutOf } from "../harness/released.ts";

const root = await sharedCheckoutOf(PREVIOUS);

/** The class of the server, as far as this node calls it. */
class Count extends KeyedObject {
  add(_by: number): [sum: number, token: number] {
    throw new Error("Only the server owns keys");
  }
}

Deno.test({
  name:
    `a server of ${PREVIOUS} runs each traced call and job once, and each call of a handler`,
  ignore: root === null,
  async fn() {
    assert(root !== null);
    await using stack = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir();
    stack.defer(() => Deno.remove(folder, { recursive: true }));
    const voters = ["server"];
    const file = `${folder}/server.db`;
    const server = stack.use(
      new ObjectsProcess(
        { id: "server", voters, file, hasJobs: true },
        [],
        root,
      ),
    );
    const spans = new Set<string>();
    let trace: string | undefined = "traceparent=00";
    const tracer: Tracer = {
      start: (
        operation,
        name,
        work,
      ) => (spans.add(`${operation} ${name}`), work()),
      inject: () => trace,
      resume: (_trace, _name, work) => work(),
    };
    const middleware = [{
      [TRACER]: tracer,
      handle: (_: unknown, next: () => unknown) => next(),
    }];
    const node = stack.use(
      createNode({ cluster: "test", logLevel: "none", middleware }),
    );
    await node.join(String(await server.order("listen", "tcp://127.0.0.1:0")));
    const counts = node.use("counts", objects(Count, { voters }));
    const doubles = node.use("doubles", jobs<number, number>({ voters }));

    const calls = [1, 2, 3].map(() => counts.get("a").add(1));
    const sums = (await Promise.all(calls)).map(([sum]) => sum);
    assertEquals(sums.sort(), [1, 2, 3]);
    assertEquals(await doubles.result(await doubles.add(21)), 42);
    assertEquals([...spans], ["call Count.add", "add doubles"]);
    for (trace of [trace, undefined]) {
      const count = counts.get(`handler ${trace}`);
      assertEquals((await inSection(HANDLER, () => count.add(1)))[0], 1);
    }
    assertEquals(counts.counters.malformed, 0);
  },
});
