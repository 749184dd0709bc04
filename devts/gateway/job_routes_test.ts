import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { jobs } from "@devts/devts/jobs";
import { memoryStorage } from "@devts/devts/storage";
import { gateway } from "./mod.ts";

Deno.test("the rule `group` sets the tenant of a job, and a client cannot", async () => {
  await using node = createNode({
    cluster: "shop",
    logLevel: "none",
    storage: memoryStorage(),
  });
  const files = node.use("files", jobs<number>({ fair: true }));
  await node.listen("tcp://127.0.0.1:0");
  const tenants: Record<string, string> = { ada: "acme", bob: "" };
  const api = gateway({
    authorize: (request) => request.headers.get("x-user"),
    jobs: {
      files: { jobs: files, add: () => true, group: (user) => tenants[user]! },
    },
    onError: () => {},
  });
  const add = (user: string, options: object = {}): Promise<Response> =>
    api(
      new Request("http://localhost/jobs/files", {
        method: "POST",
        headers: { "x-user": user, "content-type": "application/json" },
        body: JSON.stringify({ data: 1, ...options }),
      }),
    );
  const { id } = await (await add("ada")).json();
  assertEquals((await files.get(id))?.group, "acme");
  const refused = await Promise.all([
    add("ada", { group: "other" }),
    add("ada", { key: "other" }),
    add("bob"),
    add("eve"),
  ]);
  assertEquals(refused.map(({ status }) => status), [400, 400, 500, 500]);
});
