import {
  assert,
  assertEquals,
  assertNotEquals,
  assertThrows,
} from "@std/assert";
import * as fc from "fast-check";
import { testSeeds } from "../tests/harness/seeds.ts";
import { hex } from "./crypto.ts";
import { Keyring } from "./keyring.ts";
import { encodeSecret, parseSecret } from "./secret.ts";

/** Returns bytes that look random, and are the same in each run. */
function bytesOf(length: number): Uint8Array {
  return Uint8Array.from({ length }, (_, at) => 251 + 97 * at + at * at);
}

const base64 = (bytes: Uint8Array): string =>
  btoa(String.fromCharCode(...bytes));
const wrapped = (text: string, width: number, end = "\n"): string =>
  text.replace(new RegExp(`.{${width}}`, "g"), `$&${end}`);

const FORMS: Readonly<Record<string, (bytes: Uint8Array) => string>> = {
  "openssl rand -hex": (bytes) => `${hex(bytes)}\n`,
  "upper case": (bytes) => hex(bytes).toUpperCase(),
  "0x": (bytes) => `0x${hex(bytes)}`,
  "xxd -p": (bytes) => wrapped(hex(bytes), 60),
  "openssl rand -base64": (bytes) => wrapped(base64(bytes), 64),
  "base64 on Windows": (bytes) => wrapped(base64(bytes), 76, "\r\n"),
  "Laravel": (bytes) => `base64:${base64(bytes)}`,
  "base64url in quotes": (bytes) => `"${encodeSecret(bytes)}"`,
};

Deno.test("parseSecret() reads 32 bytes or more in each usual form", () => {
  for (const [form, write] of Object.entries(FORMS)) {
    for (const length of [32, 33, 40, 48, 64, 128]) {
      const bytes = bytesOf(length);
      assertEquals(parseSecret(write(bytes)), bytes, `${length} by ${form}`);
    }
  }
});

Deno.test("parseSecret() refuses fewer bytes, two secrets and words, with the cause", () => {
  const [one, long] = [encodeSecret(bytesOf(32)), base64(bytesOf(48))];
  for (
    const [text, cause] of [
      [hex(bytesOf(24)), "48 characters, not 64 or more of hexadecimal"],
      [base64(bytesOf(24)), "32 characters, not 43 or more of base64"],
      [hex(bytesOf(33)).slice(1), "one may be missing"],
      [`${one},${one}`, "not one value"],
      [`${one}\n${one}`, "not one value"],
      [`${long}\n${long}`, "not one value"],
      [`${hex(bytesOf(32))}\n${base64(bytesOf(32))}`, "not one value"],
      [
        "eleven ordinary words, with more than forty-three characters in all",
        "not one value",
      ],
    ] as const
  ) {
    const { message } = assertThrows(() => parseSecret(text), TypeError, cause);
    assert(!message.includes(text.slice(0, 12)), message);
  }
});

Deno.test("a secret keeps its key in every form, and each byte of a long one counts", async () => {
  const idOf = async (secret: string | Uint8Array): Promise<unknown> =>
    (await new Keyring(secret).keys())[0]?.id;
  // As 0.4.0 derives it.
  assertEquals(await idOf("A".repeat(43)), "83944734b20a5a59");
  assertEquals(await idOf("0".repeat(64)), "83944734b20a5a59");
  const long = bytesOf(64);
  assertNotEquals(await idOf(long), await idOf(long.with(63, 0)));
  // A rotation sends this text, and released nodes take only 32 bytes.
  const [key] = await new Keyring(long).secretKeys();
  assertEquals(
    [key?.text.length, await idOf(key?.text ?? "")],
    [43, await idOf(long)],
  );
});

testSeeds(
  "parseSecret() returns 32 bytes or more for any text, or throws a TypeError",
  1,
  async (seed) => {
    const unit = fc.constantFrom(...'0af/+-_=xZ \n"é');
    await fc.assert(
      fc.property(
        fc.string({ unit, maxLength: 90, size: "max" }),
        fc.stringMatching(/^[\w+/]{40,70}$/),
        (noise, base64) => {
          for (const text of [noise, base64]) {
            try {
              assert(parseSecret(text).length >= 32);
            } catch (error) {
              if (!(error instanceof TypeError)) throw error;
            }
          }
        },
      ),
      { seed, numRuns: 500 },
    );
  },
);
