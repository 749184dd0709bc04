import { AsyncLocalStorage } from "node:async_hooks";
import { assertEquals } from "@std/assert";
import pg from "pg";
import { createNode } from "@devts/devts";
import { eventually } from "../../node/tests/_support.ts";
import { jobs } from "../jobs/mod.ts";
import { Postgres, POSTGRES_BIN } from "./_server.ts";
import { postgres } from "./mod.ts";

Deno.test({
  name: "no statement of a node belongs to the request that has started it",
  ignore: !POSTGRES_BIN,
  async fn() {
    await using server = await Postgres.start();
    await using stack = new AsyncDisposableStack();
    const pool = stack.adopt(
      new pg.Pool({ connectionString: server.url }),
      (one) => one.end(),
    );
    const request = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const storage = postgres({
      query(text: string, values: string[]): Promise<unknown> {
        seen.push(request.getStore());
        return pool.query(text, values);
      },
    });
    await request.run("first", async () => {
      const node = stack.use(
        createNode({ cluster: "shop", storage, logLevel: "none" }),
      );
      node.use("mails", jobs()).work(() => {});
      await node.start({ listen: "tcp://127.0.0.1:0" });
    });
    const atStart = seen.length;
    await eventually(() => seen.length > atStart + 2);
    assertEquals(seen.filter(Boolean), []);
  },
});
