import { assertEquals } from "@std/assert";
import { msgpackr } from "@devts/protocol/msgpackr";
import * as fc from "fast-check";
import { runInNewContext } from "node:vm";
import { testSeeds } from "../../tests/harness/seeds.ts";
import {
  applyChanges,
  changesBetween,
  fieldsBetween,
  type Json,
} from "./changes.ts";

/** Returns a session after two requests have changed it, each with a copy of its own. */
function afterBoth(before: Json, one: Json, two: Json): Json {
  return [one, two].reduce(
    (stored, after) => applyChanges(stored, fieldsBetween(before, after)),
    before,
  );
}

Deno.test("two concurrent logins do not mix two users", () => {
  const user = { id: "ada", team: "red", roles: ["admin"], isOwner: true };
  const other = { id: "eve", team: "red", roles: ["guest"] };
  assertEquals(afterBoth({}, { user }, { user: other }), { user: other });
  const [one, two] = [user, other].map((value) => ({ user: { value } }));
  assertEquals(afterBoth({}, one ?? {}, two ?? {}), two);
});

Deno.test("two concurrent logins do not mix two users whose fields are side by side", () => {
  const fields = (id: string, role: string): Json => ({
    id,
    roles: [role],
    rights: { [role]: true },
  });
  const [ada, eve] = [fields("ada", "admin"), fields("eve", "guest")];
  const cart = { tea: 1 };
  assertEquals(afterBoth({ cart }, { cart, ...ada }, { cart, ...eve }), {
    cart,
    ...eve,
  });
  const [one, two] = [ada, eve].map((auth) => ({ cart, auth }));
  assertEquals(afterBoth({ cart, auth: {} }, one ?? {}, two ?? {}), two);
});

Deno.test("two concurrent logins do not mix two users whose ids are deeper than their roles", () => {
  const [one, two] = [["ada", "admin"], ["eve", "guest"]].map(([id, role]) => ({
    auth: { user: { id }, roles: [role] },
  }));
  assertEquals(afterBoth({}, one ?? {}, two ?? {}), two);
});

/** Sessions with few names and values, so that two of them often differ in one place only. */
function anySession(): fc.Arbitrary<Json> {
  const small = fc.nat(1);
  const list = <T>(item: fc.Arbitrary<T>) => fc.array(item, { maxLength: 2 });
  const bytes = list(small).map((all) => new Uint8Array(all));
  return fc.letrec<{ value: unknown; object: Json }>((tie) => ({
    value: fc.oneof(
      { maxDepth: 2 },
      fc.constantFrom<unknown>(null, NaN, Infinity, 0, "0", 2n ** 60n, true),
      small.map((time) => new Date(time)),
      fc.oneof(
        bytes,
        bytes.map(({ buffer }) => buffer),
        bytes.map(({ buffer }) => new Int8Array(buffer)),
        bytes.map(({ buffer }) => new DataView(buffer)),
      ),
      list(small).map((all) => new Set(all)),
      list(fc.tuple(small, tie("value"))).map((all) => new Map(all)),
      list(tie("value")),
      tie("object"),
    ),
    object: fc.dictionary(
      fc.constantFrom("a", "toString"),
      fc.option(tie("value"), { nil: undefined }),
    ),
  })).object;
}

testSeeds(
  "the changes between two sessions turn the first into the second",
  1,
  async (seed) => {
    const codec = msgpackr();
    const sent = <T>(value: T): T => codec.decode(codec.encode(value)) as T;
    await fc.assert(
      fc.property(anySession(), anySession(), (before, after) => {
        const changes = sent(fieldsBetween(before, after));
        assertEquals(applyChanges(sent(before), changes), sent(after));
        // Otherwise, a request would undo the changes of others.
        assertEquals(fieldsBetween(sent(after), after), []);
      }),
      { seed, numRuns: 3_000 },
    );
  },
);

Deno.test("a value that is equal in another realm is no change, and another order of a set is one", () => {
  const before = { cart: { at: new Date(1), seen: new Set([1, 2]) } };
  const after = runInNewContext(
    "({ cart: { at: new Date(1), seen: new Set([2, 1]) } })",
  );
  const paths = changesBetween(before, after).map(({ path }) => path);
  assertEquals(paths, [["cart", "seen"]]);
});
