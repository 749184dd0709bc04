import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { readErrorFields, writeErrorFields } from "./error_fields.ts";

Deno.test("writeErrorFields() encodes only the name and the code", () => {
  class NotFound extends Error {
    override name = "NotFound";
    code = "USER_NOT_FOUND";
    secret = "x";
  }
  const carried = (thrown: unknown): unknown =>
    readErrorFields(writeErrorFields(thrown));
  assertEquals(carried(new NotFound("no user 7")), {
    errorName: "NotFound",
    code: "USER_NOT_FOUND",
  });
  assertEquals(carried(Object.assign(new Error(), { code: -4.5 })), {
    code: -4.5,
  });
  assertEquals(writeErrorFields(new Error("plain")), null);
  assertEquals(carried({ code: "ENOENT" }), { code: "ENOENT" });
  assertEquals(carried({ name: 7, code: { a: 1 } }), {});
  assertEquals(carried({ name: "x".repeat(101), code: "é".repeat(51) }), {});
  const hostile = {
    get name(): string {
      throw new Error("no");
    },
  };
  for (const thrown of [hostile, undefined, null, "text", 7]) {
    assertEquals(carried(thrown), {});
  }
});

testSeeds(
  "readErrorFields() accepts any bytes, and returns only short strings and numbers",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
        const { errorName = "", code = "", ...rest } = readErrorFields(bytes);
        assertEquals(rest, {});
        assertEquals(typeof errorName, "string");
        assertEquals(errorName.length <= 100, true);
        assertEquals(typeof code === "number" || code.length <= 100, true);
      }),
      { seed, numRuns: 2_000 },
    );
  },
);
