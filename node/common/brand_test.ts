import { assert, assertEquals } from "@std/assert";
import * as one from "../objects/api/errors.ts";

Deno.test("instanceof accepts the errors of another copy of a module, and only those of the class", async () => {
  const other: typeof one = await import(
    `${import.meta.resolve("../objects/api/errors.ts")}?copy`
  );
  assert(other.TimeoutError !== one.TimeoutError);
  class Own extends other.ObjectError {}
  const classes = [
    other.TimeoutError,
    other.ObjectError,
    other.InterruptedError,
    Own,
  ];
  const error = new one.TimeoutError("no answer");
  assertEquals(classes.map((Class) => error instanceof Class), [
    true,
    true,
    false,
    false,
  ]);
});
