import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { Reader, Writer } from "./bytes.ts";

const CASES = 500;

/** Each kind of field, with values for it. */
const field = fc.oneof(
  fc.tuple(fc.constant("u8"), fc.nat(0xff)),
  fc.tuple(fc.constant("u16"), fc.nat(0xffff)),
  fc.tuple(fc.constant("u32"), fc.maxSafeNat().map((value) => value >>> 0)),
  fc.tuple(
    fc.constant("u48"),
    fc.maxSafeNat().map((value) => value % 2 ** 48),
  ),
  fc.tuple(fc.constant("u64"), fc.maxSafeNat()),
  fc.tuple(
    fc.constant("number"),
    fc.maxSafeNat().map((value) => value % 2 ** 48),
  ),
  fc.tuple(fc.constant("f64"), fc.double({ noNaN: true })),
  fc.tuple(fc.constant("text"), fc.string({ unit: "grapheme" })),
  fc.tuple(
    fc.constant("shortText"),
    fc.string({ unit: "grapheme", maxLength: 8 }),
  ),
  fc.tuple(
    fc.constant("bytesOrNull"),
    fc.option(fc.uint8Array({ maxLength: 40 })),
  ),
);

type Field = readonly [kind: string, value: unknown];

function written(fields: readonly Field[]): Uint8Array {
  const writer = new Writer(1);
  for (const [kind, value] of fields) {
    Reflect.apply(Reflect.get(writer, kind), writer, [value]);
  }
  return writer.copy();
}

function read(fields: readonly Field[], reader: Reader): Field[] {
  return fields.map(([kind]) => [
    kind,
    Reflect.apply(Reflect.get(reader, kind), reader, []),
  ]);
}

testSeeds(
  "Reader returns what a Writer wrote, also within a longer buffer",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(fc.array(field), fc.nat(9), (fields, before) => {
        const bytes = written(fields);
        const longer = new Uint8Array(before + bytes.length + 9).fill(0xff);
        longer.set(bytes, before);
        const reader = new Reader(
          longer.subarray(before, before + bytes.length),
        );
        assertEquals(read(fields, reader), fields);
        assert(reader.done);
        assertEquals(reader.left, 0);
      }),
      { seed, numRuns: CASES },
    );
  },
);

testSeeds("Reader rejects bytes that are cut short", 1, async (seed) => {
  await fc.assert(
    fc.property(fc.array(field, { minLength: 1 }), fc.nat(), (fields, cut) => {
      const bytes = written(fields);
      const short = bytes.subarray(0, cut % bytes.length);
      assertThrows(
        () => read(fields, new Reader(short, 0, "a list")),
        SyntaxError,
        "Cannot read a list: it is cut short",
      );
    }),
    { seed, numRuns: CASES },
  );
});

Deno.test("Reader rejects numbers that are no safe integers, and texts that are not UTF-8", () => {
  const large = Uint8Array.of(0, 0x20, 0, 0, 0, 0, 0, 0);
  assertThrows(() => new Reader(large).u64(), SyntaxError, "too large");
  const broken = Uint8Array.of(0, 2, 0xc3, 0x28);
  assertThrows(() => new Reader(broken).text(), SyntaxError, "not UTF-8");
  assertThrows(() => new Reader(broken, 1).shortText(), SyntaxError);
});

Deno.test("Writer refuses a short text of more than 255 bytes", () => {
  const writer = new Writer(8);
  writer.shortText("x".repeat(255));
  assertThrows(() => writer.shortText("ü".repeat(128)), RangeError, "256");
});
