/** The conformance suite of registers. */
import { createNode } from "@devts/devts";
import { testRegisters } from "@devts/node/coordination/testing";
import { decidersOf } from "@devts/node/internal";
import { TestDatabase } from "./_database.ts";
import { postgres } from "./mod.ts";

let database: TestDatabase;
Deno.test.beforeAll(async () => void (database = await TestDatabase.start()));
Deno.test.afterAll(() => database[Symbol.asyncDispose]());

testRegisters("the registers of postgres()", () => {
  const storage = postgres(database.source, { schema: database.newSchema() });
  const stack = new AsyncDisposableStack();
  return {
    open: () =>
      stack.use(createNode({ cluster: "test", storage, logLevel: "none" })).use(
        "one",
        (scope) => {
          const { registers } = decidersOf(scope, {});
          if (typeof registers !== "function") {
            throw new TypeError("The storage has no registers");
          }
          const own = registers(scope);
          scope.defer(() => own.close());
          return own;
        },
      ),
    close: () => stack.disposeAsync(),
  };
});
