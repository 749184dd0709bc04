import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { bodyOf, readPacket, type Segment, writePacket } from "./segments.ts";

const CASES = 500;
const uint32 = fc.integer({ min: 0, max: 2 ** 32 - 1 });

function segmentOf(
  kind: fc.Arbitrary<Segment["kind"]>,
  body: fc.Arbitrary<Uint8Array>,
): fc.Arbitrary<Segment> {
  return fc.record(
    { kind, body, stream: uint32, n: uint32, isFromDialer: fc.boolean() },
    { noNullPrototype: true },
  );
}

const segments = fc.array(fc.oneof(
  segmentOf(fc.constant("data"), fc.uint8Array({ minLength: 1 })),
  segmentOf(fc.constantFrom("open", "credit"), uint32.map(bodyOf)),
  segmentOf(
    fc.constantFrom("accept", "end", "reset"),
    fc.constant(new Uint8Array(0)),
  ),
));

testSeeds("a packet reads back as it was written", 1, async (seed) => {
  await fc.assert(
    fc.property(
      segments,
      (all) => assertEquals(readPacket(writePacket(all)), all),
    ),
    { seed, numRuns: CASES },
  );
});

testSeeds(
  "a damaged or cut packet is refused, or is exactly that of other segments",
  1,
  async (seed) => {
    await fc.assert(
      fc.property(
        segments,
        fc.nat(),
        fc.nat(255),
        fc.nat(20),
        (all, at, byte, cut) => {
          const whole = writePacket(all);
          whole[at % whole.length] = byte;
          const bytes = whole.slice(0, Math.max(0, whole.length - cut));
          const read = readPacket(bytes);
          if (read !== null) assertEquals(writePacket(read), bytes);
        },
      ),
      { seed, numRuns: CASES },
    );
  },
);

Deno.test("the format of version 1 stays the same", () => {
  const segment = {
    stream: 2,
    isFromDialer: true,
    n: 3,
    body: Uint8Array.of(9),
  };
  assertEquals(
    writePacket([{ kind: "data", ...segment }]),
    Uint8Array.of(1, 130, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0, 1, 9),
  );
});
