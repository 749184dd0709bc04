import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../../tests/harness/seeds.ts";

/**
 * Checks a value that takes the given bytes, in hexadecimal. `read` also gets malformed bytes, for
 * which it may throw a `SyntaxError`.
 */
export function sample<T>(
  name: string,
  hex: string,
  value: T,
  write: (value: T) => Uint8Array,
  read: (bytes: Uint8Array) => unknown,
): void {
  const expected = Uint8Array.fromHex(hex);

  Deno.test(`${name}: reads and writes its bytes`, () => {
    assertEquals(read(expected), value);
    assertEquals(write(value).toHex(), hex);
  });

  testSeeds(
    `${name}: malformed bytes cause a SyntaxError at worst`,
    1,
    async (seed) => {
      const change = fc.tuple(fc.nat(expected.length - 1), fc.nat(255));
      await fc.assert(
        fc.property(
          fc.array(change, { maxLength: 4 }),
          fc.option(fc.nat(expected.length)),
          (changes, cut) => {
            const bytes = expected.slice();
            for (const [at, byte] of changes) bytes[at] = byte;
            try {
              read(cut === null ? bytes : bytes.slice(0, cut));
            } catch (error) {
              assert(error instanceof SyntaxError, String(error));
            }
          },
        ),
        { seed, numRuns: 300 },
      );
    },
  );
}
