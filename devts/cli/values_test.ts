import { Buffer } from "node:buffer";
import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { UsageError } from "./arguments.ts";
import { decodeInput } from "./input.ts";
import { dataOf, eventDataOf, jsonDataOf } from "../admin/typed_data.ts";
import { textOf } from "./values.ts";

const CASES = 500;
const PARSERS = fc.constantFrom(dataOf, eventDataOf);
const TEXTS = fc.string({ unit: "grapheme" });
const LEAVES = fc.oneof(TEXTS, fc.integer(), fc.boolean(), fc.constant(null));
const RECORDS = fc.record(
  { to: TEXTS, items: fc.array(LEAVES) },
  { noNullPrototype: true },
);
/** The ways in which editors and shells save a text. */
const ENCODERS = fc.constantFrom<(text: string) => Uint8Array>(
  (text) => Buffer.from(text),
  (text) => Buffer.from(`\uFEFF${text}`),
  (text) => Buffer.from(`\uFEFF${text}`, "utf16le"),
  (text) => Buffer.from(`\uFEFF${text}`, "utf16le").swap16(),
  (text) => Buffer.from(text, "utf16le"),
);
const LINE_ENDS = fc.constantFrom("", "\n", "\r\n", "\r\n\r\n");

testSeeds(
  "any JSON and any word is the same in each encoding, with any line ends",
  1,
  async (seed) => {
    const saved = fc.oneof(
      fc.tuple(fc.oneof(LEAVES, RECORDS), fc.nat(2)).map(([value, indent]) => ({
        value,
        text: JSON.stringify(value, null, indent).replaceAll("\n", "\r\n"),
      })),
      fc.stringMatching(/^x[a-zé€ ]*$/).map((text) => ({ value: text, text })),
    );
    await fc.assert(
      fc.property(
        saved,
        ENCODERS,
        LINE_ENDS,
        PARSERS,
        ({ value, text }, encode, end, parse) => {
          assertEquals(parse(decodeInput(encode(text + end), "it")), value);
          assertEquals(parse(`\uFEFF${text}`), value);
        },
      ),
      { seed, numRuns: CASES },
    );
  },
);

testSeeds(
  "no truncated object, and no sequence of objects, becomes a string",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(RECORDS, fc.nat(), PARSERS, (value, at, parse) => {
        const text = JSON.stringify(value);
        const part = text.slice(0, 2 + at % (text.length - 2));
        assertThrows(() => parse(part), UsageError, "no valid JSON");
        assertThrows(() => parse(`${text}\n${text}`), UsageError, "more lines");
      }),
      { seed, numRuns: CASES },
    );
  },
);

testSeeds(
  "JSON after comments is refused, and other text after them stays a string",
  1,
  async (seed) => {
    const comments = fc.array(
      fc.constantFrom("// a\n", "# b\r\n", " /* c\n d */ "),
      { minLength: 1 },
    );
    await fc.assert(
      fc.property(comments, RECORDS, PARSERS, (lines, value, parse) => {
        const start = lines.join("");
        assertThrows(
          () => parse(start + JSON.stringify(value, null, 1)),
          UsageError,
          "a comment",
        );
        for (const rest of ["", "7", "[a link](a.md)"]) {
          assertEquals(parse(start + rest), start + rest);
        }
      }),
      { seed, numRuns: CASES },
    );
  },
);

Deno.test("data that would arrive as something else is refused with the reason", () => {
  for (const parse of [dataOf, eventDataOf]) {
    for (
      const [text, why] of [
        ["{to:ada}", "no valid JSON"],
        ["[{'to': 'ada'}]", "no valid JSON"],
        ["123e456", "too large for a number"],
        ['\uFFFD\uFFFD{"to":1}', "not UTF-8"],
      ] as const
    ) assertThrows(() => parse(text), UsageError, why);
    assertEquals(parse('"-"'), "-");
  }
  for (
    const [bytes, why] of [
      [Buffer.from(""), "it is empty"],
      [Buffer.from("\uFEFF\r\n"), "it is empty"],
      [Buffer.from('"café"', "latin1"), "Save it as UTF-8"],
      [Buffer.from([0xff, 0xfe, 0, 0, 0x31, 0, 0, 0]), "Save it as UTF-8"],
    ] as const
  ) assertThrows(() => decodeInput(bytes, "it"), UsageError, why);
});

testSeeds(
  "the dashboard and the commands keep all digits, and read what is printed",
  1,
  async (seed) => {
    const values = fc.oneof(
      RECORDS,
      fc.bigInt(),
      fc.uint8Array(),
      fc.date({ noInvalidDate: true }),
    );
    await fc.assert(
      fc.property(fc.bigInt(), values, (id, value) => {
        for (const parse of [dataOf, jsonDataOf]) {
          assertEquals(String(parse(`[${id}]`)), String(id));
          assertEquals(parse(textOf(value)), value);
        }
      }),
      { seed, numRuns: CASES },
    );
  },
);
