import { assertEquals } from "@std/assert";
import { AsyncLocalStorage } from "node:async_hooks";

// This fails if a runtime changes the internals that the module uses.
Deno.test("outsideRequest() leaves the context of the request that has imported it", async () => {
  const requests = new AsyncLocalStorage<string>();
  await requests.run("ada", async () => {
    const { outsideRequest } = await import("./async_context.ts?in_a_request");
    const seen = await outsideRequest(async () => {
      const first = requests.getStore();
      await Promise.resolve();
      return [first, requests.getStore()];
    });
    assertEquals([...seen, requests.getStore()], [undefined, undefined, "ada"]);
  });
});
