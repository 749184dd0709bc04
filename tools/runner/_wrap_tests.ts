/** Changes tests as they are registered. */
import { runInThisContext } from "node:vm";

type TestBody = Deno.TestDefinition["fn"];
type TestPart = string | TestBody | Partial<Deno.TestDefinition>;

/** Returns the definition of a test from any form of the arguments of `Deno.test`. */
function definitionOf(parts: readonly TestPart[]): Deno.TestDefinition {
  let given: Partial<Deno.TestDefinition> = {};
  for (const part of parts) {
    if (typeof part === "string") given = { ...given, name: part };
    else if (typeof part === "function") given = { ...given, fn: part };
    else given = { ...given, ...part };
  }
  const { fn, name = fn?.name } = given;
  if (!fn || !name) {
    throw new TypeError("Cannot register a test without a name or a function");
  }
  return { ...given, name, fn };
}

/** Replaces `Deno.test` with a function that passes each test through `change`. */
export function wrapTests(
  change: (test: Deno.TestDefinition) => Deno.TestDefinition,
): void {
  const { test } = Deno;
  // Deno reports the caller of `Deno.test` as the location of a test, but skips scripts named `node:…`.
  const wrap = runInThisContext(
    "(test, define) => (...parts) => test(define(parts))",
    { filename: "node:wrap_tests" },
  );
  const define = (parts: readonly TestPart[]): Deno.TestDefinition =>
    change(definitionOf(parts));
  Object.assign(Deno, { test: Object.assign(wrap(test, define), test) });
}
