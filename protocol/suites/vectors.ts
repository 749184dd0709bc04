/** Encoded MessagePack values for the tests of codecs. */

/** A value and an encoding of it. */
export interface Vector {
  /** Description of the case. */
  readonly name: string;
  /** The value. */
  readonly value: unknown;
  /** The bytes in hexadecimal. */
  readonly hex: string;
}

/** MessagePack that every codec of this format decodes to the same value. */
export const vectors: readonly Vector[] = [
  { name: "nil", value: null, hex: "c0" },
  { name: "false", value: false, hex: "c2" },
  { name: "true", value: true, hex: "c3" },
  { name: "zero", value: 0, hex: "00" },
  { name: "64, a record in other dialects", value: 64, hex: "40" },
  { name: "positive fixint", value: 127, hex: "7f" },
  { name: "negative fixint", value: -32, hex: "e0" },
  { name: "uint 8", value: 255, hex: "ccff" },
  { name: "uint 16", value: 65535, hex: "cdffff" },
  { name: "uint 32", value: 4294967295, hex: "ceffffffff" },
  { name: "int 8", value: -128, hex: "d080" },
  { name: "int 16", value: -32768, hex: "d18000" },
  { name: "int 32", value: -2147483648, hex: "d280000000" },
  {
    name: "integer over 32 bits",
    value: 4294967296,
    hex: "cb41f0000000000000",
  },
  {
    name: "largest safe integer",
    value: Number.MAX_SAFE_INTEGER,
    hex: "cb433fffffffffffff",
  },
  { name: "a number in more bytes than it needs", value: 1, hex: "ce00000001" },
  { name: "float 32", value: 1.5, hex: "ca3fc00000" },
  { name: "float 64", value: 1.1, hex: "cb3ff199999999999a" },
  { name: "NaN", value: NaN, hex: "cb7ff8000000000000" },
  { name: "infinity", value: Infinity, hex: "cb7ff0000000000000" },
  { name: "uint 64", value: 1n, hex: "cf0000000000000001" },
  { name: "largest uint 64", value: 2n ** 64n - 1n, hex: "cfffffffffffffffff" },
  { name: "int 64", value: -1n, hex: "d3ffffffffffffffff" },
  { name: "smallest int 64", value: -(2n ** 63n), hex: "d38000000000000000" },
  { name: "empty string", value: "", hex: "a0" },
  { name: "fixstr", value: "grün", hex: "a56772c3bc6e" },
  { name: "str 8", value: "a".repeat(32), hex: "d920" + "61".repeat(32) },
  { name: "str 16", value: "b".repeat(256), hex: "da0100" + "62".repeat(256) },
  { name: "str 32", value: "c", hex: "db0000000163" },
  { name: "four bytes of UTF-8", value: "😀", hex: "a4f09f9880" },
  { name: "malformed UTF-8", value: "a\uFFFDb", hex: "a361ff62" },
  { name: "empty bin", value: new Uint8Array(), hex: "c400" },
  { name: "bin 8", value: Uint8Array.of(0, 255), hex: "c40200ff" },
  { name: "bin 16", value: Uint8Array.of(7), hex: "c5000107" },
  { name: "bin 32", value: Uint8Array.of(7), hex: "c60000000107" },
  { name: "empty array", value: [], hex: "90" },
  { name: "fixarray", value: [1, [2]], hex: "92019102" },
  { name: "array 16", value: [null], hex: "dc0001c0" },
  { name: "array 32", value: [null], hex: "dd00000001c0" },
  { name: "empty map", value: {}, hex: "80" },
  { name: "fixmap", value: { a: { b: 1 } }, hex: "81a16181a16201" },
  { name: "map 16", value: { a: 1 }, hex: "de0001a16101" },
  { name: "map 32", value: { a: 1 }, hex: "df00000001a16101" },
  {
    name: "integer keys",
    value: { 1: 2, "-1": 3, 300: 4 },
    hex: "830102ff03cd012c04",
  },
  {
    name: "a key twice: the last wins",
    value: { a: 2 },
    hex: "82a16101a16102",
  },
  {
    name: "keys of Object.prototype",
    value: { constructor: 1, toString: 2 },
    hex: "82ab636f6e7374727563746f7201a8746f537472696e6702",
  },
];

/** MessagePack that every codec of this format refuses. `name` describes the reason. */
export const hostileVectors: readonly Omit<Vector, "value">[] = [
  { name: "nothing", hex: "" },
  { name: "two values", hex: "0101" },
  { name: "the byte 0xc1", hex: "c1" },
  { name: "the byte 0xc1 inside", hex: "92c101" },
  { name: "a record definition", hex: "d4724091a16101" },
  { name: "a record definition of two bytes", hex: "d572400091a16101" },
  { name: "undefined as an extension", hex: "d40000" },
  { name: "a timestamp", hex: "d6ff00000000" },
  { name: "a bigint as an extension", hex: "c7094200ffffffffffffffff" },
  { name: "an error as an extension", hex: "d4650092a15401" },
  { name: "a regular expression as an extension", hex: "d4780092a12ea0" },
  { name: "a set as an extension", hex: "d473009101" },
  { name: "a typed array as an extension", hex: "c70374010000" },
  { name: "a reference as an extension", hex: "d6690000000191d67000000001" },
  { name: "bundled strings", hex: "d66200000003c10101a161a0" },
  { name: "ext 16", hex: "c800010100" },
  { name: "ext 32", hex: "c9000000010100" },
  { name: "the key __proto__", hex: "81a95f5f70726f746f5f5f80" },
  { name: "the key __proto__ as str 8", hex: "81d9095f5f70726f746f5f5f80" },
  { name: "the key __proto__ as str 16", hex: "81da00095f5f70726f746f5f5f80" },
  {
    name: "the key __proto__ as str 32",
    hex: "81db000000095f5f70726f746f5f5f80",
  },
  { name: "the key __proto__ inside", hex: "9181a16181a95f5f70726f746f5f5f80" },
  { name: "the key nil", hex: "81c001" },
  { name: "a key that is a boolean", hex: "81c301" },
  { name: "a key that is a float", hex: "81cb3ff000000000000001" },
  { name: "a key of 64 bits", hex: "81cf000000000000000101" },
  { name: "a key that is an array", hex: "819001" },
  { name: "a key that is a map", hex: "818001" },
  { name: "a key that is bytes", hex: "81c4016101" },
  { name: "a string cut short", hex: "a361" },
  { name: "a string of 4 GiB", hex: "dbffffffff61" },
  { name: "bytes of 4 GiB", hex: "c6ffffffff61" },
  { name: "an array of 4 Gi entries", hex: "ddffffffff01" },
  { name: "a map of 4 Gi entries", hex: "dfffffffffa16101" },
  { name: "a map cut short", hex: "82a16101" },
  { name: "a float cut short", hex: "cb3ff199999999" },
  { name: "nested 33 levels deep", hex: "91".repeat(33) + "01" },
  { name: "maps nested 33 levels deep", hex: "81a161".repeat(33) + "01" },
  { name: "nested 500 levels deep", hex: "91".repeat(500) + "01" },
  { name: "70,000 empty arrays", hex: "dd00011170" + "90".repeat(70_000) },
  { name: "70,000 empty maps", hex: "dd00011170" + "80".repeat(70_000) },
];
