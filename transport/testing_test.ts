import { assertRejects, assertThrows } from "@std/assert";
import { CONNECTION_FACTS } from "./suites/connection_suite.ts";
import { memory } from "./memory.ts";
import { testTransport } from "./testing.ts";
import { type Connection, ConnectionError, type Transport } from "./types.ts";
import { wrapConnection, wrapTransport } from "./wrap.ts";

Deno.test("testTransport() throws for an unknown name in skip before it registers any test", () => {
  assertThrows(
    () =>
      testTransport("memory()", {
        transport: () => memory(),
        address: "memory://0",
        skip: { "flies": "it has no wings" },
      }),
    TypeError,
    `"flies"`,
  );
});

/** Returns `memory()` with other methods of its connections. */
function altered(
  change: (connection: Connection) => Partial<Connection>,
): Transport {
  return wrapTransport(memory(), {
    connection: (connection) => wrapConnection(connection, change(connection)),
  });
}

// A rejection before `close` resolves must not end the other tests.
testTransport("memory() with a slow close", {
  transport: () =>
    altered((connection) => ({
      async close(reason) {
        await connection.close(reason);
        await new Promise((resolve) => setTimeout(resolve));
      },
    })),
  address: "memory://0",
});

Deno.test("testTransport() finds a connection that rejects sent messages when it closes", async (t) => {
  const hasty = altered((connection) => {
    const closed = Promise.withResolvers<never>();
    closed.promise.catch(() => {});
    return {
      send: (message) =>
        Promise.race([connection.send(message), closed.promise]),
      close(reason) {
        closed.reject(new ConnectionError("The connection is closed"));
        return connection.close(reason);
      },
    };
  });
  await assertRejects(
    async () =>
      await CONNECTION_FACTS["delivers what was sent before close"]?.(
        hasty,
        "memory://0",
        t,
      ),
    ConnectionError,
  );
});
