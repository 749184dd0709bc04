/** What `set` accepts, `get` returns: for random schemas of Zod, Valibot and ArkType. */
import { Buffer } from "node:buffer";
import { msgpackr } from "@devts/protocol/msgpackr";
import { assert, assertEquals, assertThrows } from "@std/assert";
import { type Type, type } from "arktype";
import * as fc from "fast-check";
import * as v from "valibot";
import { z } from "zod";
import { isRecord, mapParts } from "@devts/node/internal";
import {
  KeyStore,
  WriteNumbers,
} from "../../../node/objects/tests/_internals.ts";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { DefinedObject } from "./defined_object.ts";
import type { RowSchemas } from "./row_types.ts";
import { rowsOf } from "./rows.ts";

/** The same schema in each library, and values that fit it. */
type Shape = readonly [z.ZodType, v.GenericSchema, Type, fc.Arbitrary<unknown>];

const NONE = fc.constant(undefined);
const LEAVES = fc.constantFrom<Shape>(
  [
    z.string().trim(),
    v.pipe(v.string(), v.trim()),
    type("string.trim"),
    fc.string().map((text) => ` ${text}`),
  ],
  [
    z.number(),
    v.number(),
    type("number"),
    fc.double({ noNaN: true, noDefaultInfinity: true }),
  ],
  [z.bigint(), v.bigint(), type("bigint"), fc.bigInt(-(2n ** 62n), 2n ** 62n)],
  [z.date(), v.date(), type("Date"), fc.date({ noInvalidDate: true })],
  [
    z.instanceof(Uint8Array),
    v.instance(Uint8Array),
    type.instanceOf(Uint8Array),
    fc.uint8Array(),
  ],
  [
    z.set(z.unknown()),
    v.set(v.unknown()),
    type("Set"),
    fc.array(fc.oneof(NONE, fc.nat())).map((all) => new Set(all)),
  ],
  [
    z.unknown(),
    v.unknown(),
    type("unknown"),
    fc.constantFrom(undefined, null, { a: undefined }),
  ],
  [
    z.string().or(z.undefined()),
    v.undefinedable(v.string()),
    type("string | undefined"),
    fc.oneof(NONE, fc.string()),
  ],
);

function objectsOf(parts: fc.Arbitrary<Shape>): fc.Arbitrary<Shape> {
  return fc.tuple(parts, parts).map(([a, b]): Shape => [
    z.object({ a: a[0], b: b[0].optional(), c: z.number().default(1) }),
    v.object({ a: a[1], b: v.optional(b[1]), c: v.optional(v.number(), 1) }),
    type({ a: a[2], "b?": b[2], c: "number = 1" }),
    fc.record(
      { a: a[3], b: b[3], c: fc.nat() },
      { requiredKeys: ["a"], noNullPrototype: true },
    ),
  ]);
}

function shapes(depth: number): fc.Arbitrary<Shape> {
  if (depth === 0) return LEAVES;
  const parts = shapes(depth - 1);
  const arrays = parts.map((
    [zod, valibot, ark, values],
  ): Shape => [
    z.array(zod),
    v.array(valibot),
    ark.array(),
    fc.array(values, { maxLength: 3 }),
  ]);
  return fc.oneof(LEAVES, objectsOf(parts), arrays);
}

/** Returns a store with the row "row", in which an earlier class may have stored a value. */
function storeOf(
  row: RowSchemas[string],
  old?: unknown,
): { store: KeyStore; warnings: string[] } {
  const warnings: string[] = [];
  const warn = (line: string): void => void warnings.push(line);
  const codec = msgpackr();
  const store = new KeyStore(
    {
      title: "Cart",
      change: () => true,
      setAlarm() {},
      committed: () => Promise.resolve(true),
    },
    {
      codec,
      maxRow: 1e6,
      numbers: new WriteNumbers(1, { now: 0 }),
      logger: { debug() {}, info() {}, warn, error: warn },
    },
    rowsOf(DefinedObject.withRows({ row })),
  );
  if (old !== undefined) store.restore("row", codec.encode(old));
  return { store, warnings };
}

/** Leaves out the properties that are `undefined`, which read the same as missing ones. */
function defined(value: unknown): unknown {
  const copy = mapParts(value, defined);
  return isRecord(copy)
    ? Object.fromEntries(
      Object.entries(copy).filter(([, part]) => part !== undefined),
    )
    : copy;
}

testSeeds(
  "get returns the output of the schema, and set takes that again",
  1,
  async (seed) => {
    const cases = objectsOf(shapes(2)).chain(([zod, valibot, ark, values]) =>
      fc.array(values, { minLength: 3, maxLength: 3 }).map((all) => ({
        schemas: () => [zod, valibot, ark] as const,
        all,
      }))
    );
    await fc.assert(
      fc.property(cases, fc.boolean(), ({ schemas, all }, hasVersion) => {
        for (const schema of schemas()) {
          const { store, warnings } = storeOf({
            schema,
            migrations: hasVersion ? [String] : [],
          });
          for (const value of all) {
            const expected = defined(schemas()[0].parse(value));
            store.set("row", value);
            assertEquals(defined(store.get("row")), expected);
            store.set("row", { ...store.get<object>("row") });
            assertEquals(defined(store.get("row")), expected);
          }
          assertEquals(warnings, []);
        }
      }),
      { seed, numRuns: 60 },
    );
  },
);

Deno.test("set refuses a value that get would refuse, and the old one stays", () => {
  const { store } = storeOf(
    z.looseObject({}).refine((all) => Object.keys(all).length > 0),
    { a: 1 },
  );
  assertThrows(
    () => store.set("row", { a: undefined }),
    TypeError,
    "a read would refuse",
  );
  assertEquals(store.get("row"), { a: 1 });
});

Deno.test("a row with a version takes a Buffer of 64 KiB", () => {
  const { store, warnings } = storeOf({
    schema: z.instanceof(Buffer),
    migrations: [(text: string) => Buffer.from(text, "base64")],
  });
  const file = Buffer.alloc(65_536, 7);
  store.set("row", file);
  assertEquals([store.get("row"), warnings], [file, []]);
});

Deno.test("a missing property is still refused by set, and by get unless it may be undefined", () => {
  const { store } = storeOf(v.object({ a: v.number(), b: v.unknown() }), {});
  assertThrows(() => store.get("row"), TypeError, '"a"');
  assertThrows(() => store.set("row", { a: 1 }), TypeError, '"b"');
});

Deno.test("set refuses undefined if a default would replace it", () => {
  const { store } = storeOf(type({ a: "number | undefined = 1" }));
  assertThrows(() => store.set("row", { a: undefined }), TypeError, "use null");
});

Deno.test("a row with a schema takes half a surrogate pair", () => {
  const { store } = storeOf(z.object({ text: z.string() }));
  store.set("row", { text: "a😀".slice(0, 2) });
  assert(store.get<{ text: string }>("row")?.text.isWellFormed());
});

/** Sets values through a schema, and returns what the row then stores. */
function storedAfter(
  row: RowSchemas[string],
  old: unknown,
  ...values: unknown[]
): unknown {
  const { store } = storeOf(row, old);
  for (const value of values) store.set("row", value);
  return msgpackr().decode(store.bytesOf("row") ?? new Uint8Array());
}

Deno.test("a write keeps the fields that its schema hides, and deletes those that it shows", () => {
  const item = z.object({ n: z.int() });
  const schema = z.object({
    note: z.string().optional(),
    inner: item,
    byName: z.map(z.string(), item),
    items: z.array(item),
  });
  const whole = (n: number) => ({ n, tax: n });
  const next = {
    inner: { n: 9 },
    byName: new Map([["a", { n: 9 }]]),
    items: [{ n: 2 }, { n: 3 }, { n: 1 }],
  };
  const old = {
    credit: 5,
    note: "gone",
    inner: whole(1),
    byName: new Map([["a", whole(1)], ["b", whole(2)]]),
    items: [whole(1), whole(2)],
  };
  assertEquals(storedAfter(schema, old, next, { ...next, items: [{ n: 2 }] }), {
    credit: 5,
    inner: { n: 9, tax: 1 },
    byName: new Map([["a", { n: 9, tax: 1 }]]),
    items: [whole(2)],
  });
  assertThrows(
    () => storedAfter(schema, old, { ...next, items: [{ n: 1 }, { n: 4 }] }),
    TypeError,
    "would erase fields of a changed array item",
  );
});

Deno.test("hidden fields stay with their id", () => {
  const item = z.object({ id: z.string(), n: z.int() });
  const [a, b, c] = ["a", "b", "c"].map((id) => ({ id, n: 1 }));
  const old = [{ ...a, tax: 1 }, { ...b, tax: 2 }];
  assertEquals(
    storedAfter(z.array(item), old, [{ ...b, n: 5 }, c]),
    [{ ...b, n: 5, tax: 2 }, c],
  );
  assertEquals(storedAfter(item, old[0], b), b);
  assertThrows(
    () => storedAfter(z.array(item), old, [{ ...a, n: 5 }, { ...a, n: 6 }]),
    TypeError,
    "no unique `id`",
  );
});

Deno.test("a migration that reads the clock fails each read", () => {
  const { store } = storeOf(
    {
      schema: z.object({ at: z.number() }),
      migrations: [() => ({ at: Date.now() })],
    },
    {},
  );
  for (let n = 0; n < 20; n++) {
    assertThrows(() => store.get("row"), TypeError, "at each read");
  }
});

Deno.test("a write drops the fields that a migration removes or the schema converts", () => {
  const schema = z.object({ name: z.string() });
  const renaming = z.looseObject({})
    .transform(({ title, name }) => ({ name: title ?? name }));
  const old = { name: "a", title: "old" };
  assertEquals(storedAfter(renaming, old, { name: "b" }), { name: "b" });
  const migrations = [(value: object) => value];
  const stored = storedAfter({ schema, migrations }, old, { name: "b" });
  assert(!Deno.inspect(stored).includes("title"));
  assertEquals(storedAfter(schema, { title: 1 }, { name: "b" }), { name: "b" });
});

Deno.test("a promise in the result of any migration is refused", () => {
  const schema = z.object({ lines: z.array(z.object({})).default([]) });
  const fail = (): Promise<never> => Promise.reject(new Error("late"));
  for (
    const migrations of [
      [fail],
      [fail, (old: object) => ({ ...old })],
      [() => ({ lines: [fail(), fail()] })],
    ]
  ) {
    const { store } = storeOf({ schema, migrations }, {});
    assertThrows(() => store.get("row"), TypeError, "must not be async");
  }
});

Deno.test("a migration that is a generator is refused", () => {
  const schema = z.object({ cents: z.number().default(0) });
  function* migrate(old: object): Generator<object> {
    yield old;
  }
  const { store } = storeOf({ schema, migrations: [migrate] }, { cents: 5 });
  assertThrows(() => store.get("row"), TypeError, "must not be a generator");
});

Deno.test("a read fails if a migration returns nothing or is random, but not if it changes its argument", () => {
  const schema = z.object({ n: z.number() }).default({ n: 0 });
  const read = (migrate: (old: { n: number }) => unknown) => (): unknown =>
    storeOf({ schema, migrations: [migrate] }, { n: 4 }).store.get("row");
  let last = 0;
  assertThrows(read(() => ({ n: ++last })), TypeError, "at each read");
  assertThrows(read(() => {}), TypeError, "returned undefined");
  assertEquals(read((old) => Object.assign(old, { n: old.n * 100 }))(), {
    n: 400,
  });
});

Deno.test("a refinement of Zod that throws is not called asynchronous", () => {
  const set = (check: (text: string) => unknown) => (): void =>
    storeOf(z.string().refine(check)).store.set("row", "a");
  const error = assertThrows(
    set((text) => new URL(text)),
    TypeError,
    "of its schema has thrown: parse the data",
  );
  // Clients get the causes too.
  assert(!Deno.inspect(error, { depth: 9 }).includes("Invalid URL"));
  assertThrows(set(() => Promise.resolve(true)), TypeError, "is asynchronous");
});
