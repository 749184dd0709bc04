import { assert, assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";
import { MemoryFile } from "./_memory_file.ts";
import {
  BackupEncoder,
  BackupParser,
  type Block,
  type Header,
  MAGIC,
  type Trailer,
} from "./format.ts";

interface Backup {
  readonly header: Header;
  readonly blocks: readonly Block[];
  readonly trailer: Trailer;
}

const CASES = 400;
const START = MAGIC.length + 2;

const SAMPLE: Backup = {
  header: {
    id: "1",
    cluster: "shop",
    created: 2,
    codec: "msgpack",
    features: ["rooms"],
  },
  blocks: [{
    feature: "rooms",
    entries: [{
      key: "lobby",
      alarm: 3,
      rows: new Map([["n", Uint8Array.of(4)]]),
    }],
  }],
  trailer: { epoch: 5 },
};
/** The sample in format 1. Every later version reads it. */
const FORMAT_1 =
  "6465767473206261636b75700a0001010000004e114d8fd37b226964223a2231222c22636c7573746572223a2273686f70222c2263726561746564223a322c22636f646563223a226d73677061636b222c226665617475726573223a5b22726f6f6d73225d7d141a10bd020000001d58b5a26d0000000000056c6f6262790000000000030000000100016e0000000104031b1cc4030000000b2b54ed2b7b2265706f6368223a357d5e15b755";
/** The sample with a piece, in format 2. */
const FORMAT_2 =
  "6465767473206261636b75700a0002010000004e97d9fd7d7b226964223a2231222c22636c7573746572223a2273686f70222c2263726561746564223a322c22636f646563223a226d73677061636b222c226665617475726573223a5b22726f6f6d73225d7dfa1ef1ec020000001df4f114f50000000000056c6f6262790000000000030000000100016e00000001045580d8f704000000355a1c3a54000000000005717565756500000006030000000000070000000000080000000100016100000001090001620000016301000000010a43babe1f030000000b1ad00abf7b2265706f6368223a357d903b212b";

const anyName = fc.string({ unit: "binary", maxLength: 8 });
const anyEntry = fc.record(
  {
    key: anyName.filter(Boolean),
    alarm: fc.integer({ min: 0, max: 2 ** 48 - 1 }),
    rows: fc.array(fc.tuple(anyName, fc.uint8Array({ maxLength: 20 })), {
      maxLength: 4,
    }).map((rows) => new Map(rows)),
  },
  { noNullPrototype: true },
);
const anyPiece = fc.tuple(
  anyEntry,
  fc.record({
    number: fc.nat(),
    isLast: fc.boolean(),
    isPartial: fc.boolean(),
    backlog: fc.nat(),
    changes: fc.array(
      fc.tuple(anyName, fc.option(fc.uint8Array({ maxLength: 20 }))),
      { maxLength: 3 },
    )
      .map((rows) => new Map(rows)),
  }),
).map(([entry, rest]) => ({ ...entry, ...rest }));
const anyBackup: fc.Arbitrary<Backup> = fc.uniqueArray(anyName, {
  minLength: 1,
  maxLength: 3,
}).chain((features) =>
  fc.array(
    fc.tuple(
      fc.constantFrom(...features),
      fc.oneof(fc.array(anyEntry, { maxLength: 3 }), anyPiece),
    ).map(([feature, keys]): Block =>
      Array.isArray(keys)
        ? { feature, entries: keys }
        : { feature, entries: [], piece: keys }
    ),
    { maxLength: 4 },
  ).map((blocks) => ({
    ...SAMPLE,
    header: { ...SAMPLE.header, features },
    blocks,
  }))
);

/** Returns the start with the header, each block, and the end. */
function piecesOf({ header, blocks, trailer }: Backup): Uint8Array[] {
  const encoder = new BackupEncoder(header);
  return [
    encoder.start(),
    ...blocks.map((block) => encoder.block(block)),
    encoder.end(trailer),
  ].map(joined);
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  return new Uint8Array(Buffer.concat(parts));
}

async function parse(bytes: Uint8Array): Promise<Backup> {
  const parser = new BackupParser(await new MemoryFile(bytes).open());
  return {
    header: await parser.header(),
    blocks: await Array.fromAsync(parser.blocks()),
    trailer: parser.trailer,
  };
}

/** Makes all checksums right again, as far as the lengths lead. */
function resealed(bytes: Uint8Array): Uint8Array {
  const view = new DataView(bytes.buffer);
  let checksum = crc32(bytes.subarray(0, START));
  let [at, length] = [START, 5];
  for (let isHead = true; at + length + 4 <= bytes.length; isHead = !isHead) {
    const next = isHead ? view.getUint32(at + 1) : 5;
    view.setUint32(
      at + length,
      checksum = crc32(bytes.subarray(at, at + length), checksum),
    );
    at += length + 4;
    length = next;
  }
  return bytes;
}

Deno.test("format 1 is read as it was released", async () => {
  assertEquals(await parse(Uint8Array.fromHex(FORMAT_1)), SAMPLE);
});

Deno.test("format 2 is read and written as it is specified", async () => {
  const piece = {
    key: "queue",
    number: 6,
    isLast: true,
    isPartial: true,
    alarm: 7,
    backlog: 8,
    rows: new Map([["a", Uint8Array.of(9)]]),
    changes: new Map([["b", null], ["c", Uint8Array.of(10)]]),
  };
  const blocks = [...SAMPLE.blocks, { feature: "rooms", entries: [], piece }];
  assertEquals(joined(piecesOf({ ...SAMPLE, blocks })).toHex(), FORMAT_2);
  assertEquals(await parse(Uint8Array.fromHex(FORMAT_2)), {
    ...SAMPLE,
    blocks,
  });
});

testSeeds("a backup is read as it was written", 1, (seed) =>
  fc.assert(
    fc.property(anyBackup, async (backup) => {
      const bytes = joined(piecesOf(backup));
      assertEquals(await parse(bytes), backup);
      assertEquals(resealed(bytes.slice()), bytes);
    }),
    { seed, numRuns: CASES },
  ));

testSeeds(
  "a file that is cut, extended, or changed in any byte is refused",
  1,
  (seed) =>
    fc.assert(
      fc.property(
        anyBackup,
        fc.nat(),
        fc.integer({ min: 1, max: 255 }),
        async (backup, n, mask) => {
          const bytes = joined(piecesOf(backup));
          const at = n % bytes.length;
          await assertRejects(
            () => parse(bytes.subarray(0, at)),
            SyntaxError,
            at === 0 ? "empty" : "truncated",
          );
          await assertRejects(
            () => parse(Uint8Array.of(...bytes, mask)),
            SyntaxError,
            "damaged",
          );
          await assertRejects(
            () => parse(bytes.with(at, (bytes[at] ?? 0) ^ mask)),
            SyntaxError,
          );
        },
      ),
      { seed, numRuns: CASES },
    ),
);

testSeeds(
  "a file with a missing, repeated or moved block is refused",
  1,
  (seed) =>
    fc.assert(
      fc.property(anyBackup, fc.nat(), async (backup, n) => {
        const pieces = piecesOf(backup);
        const at = n % (pieces.length - 1);
        const [one, next] = pieces.slice(at);
        assert(one && next);
        for (const changed of [[next], [one, one, next], [next, one]]) {
          await assertRejects(
            () => parse(joined(pieces.toSpliced(at, 2, ...changed))),
            SyntaxError,
          );
        }
      }),
      { seed, numRuns: CASES },
    ),
);

testSeeds(
  "malformed contents with the right checksums cause a SyntaxError at worst",
  1,
  (seed) =>
    fc.assert(
      fc.property(
        anyBackup,
        fc.array(fc.tuple(fc.nat(), fc.nat(255)), {
          minLength: 1,
          maxLength: 3,
        }),
        async (backup, changes) => {
          const bytes = joined(piecesOf(backup));
          for (
            const [n, byte] of changes
          ) bytes[START + n % (bytes.length - START)] = byte;
          const result = await parse(resealed(bytes)).catch((error: unknown) =>
            assert(error instanceof SyntaxError, String(error))
          );
          if (result) {
            assertEquals(
              await parse(joined(piecesOf(result))),
              result,
            );
          }
        },
      ),
      { seed, numRuns: CASES },
    ),
);

Deno.test("other files are refused with their cause", async () => {
  const later = Uint8Array.fromHex(FORMAT_1).with(START - 1, 3);
  await assertRejects(() => parse(later), SyntaxError, "has format 3");
  await assertRejects(
    () => parse(Uint8Array.of(0x1f, 0x8b, 8)),
    SyntaxError,
    "gunzip",
  );
  await assertRejects(
    () => parse(new TextEncoder().encode("SQLite format 3\0")),
    SyntaxError,
    "not a result of `devts backup`",
  );
});
