import { assertEquals } from "@std/assert";
import { Scan } from "./scan.ts";

Deno.test("the size of a million keys is estimated from a few pages", async () => {
  const unused = (): never => {
    throw new Error("only keys are read");
  };
  let read = 0;
  const next = () => ({
    partition: Math.floor(read++ / 4_000),
    key: `${read}`,
    size: 10,
    alarm: read % 2,
  });
  const scan = new Scan({
    signal: new AbortController().signal,
    codec: { name: "none", encode: unused, decode: unused },
  }, {
    partitions: 250,
    keys: () =>
      Promise.resolve(
        Array.from({ length: read < 1_000_000 ? 1_000 : 0 }, next),
      ),
    rows: unused,
    [Symbol.asyncDispose]: unused,
  }, "accounts");
  const { keys, bytes, waiting, isEstimate } = await scan.measure(5_000);
  assertEquals(
    [keys, bytes, waiting, isEstimate],
    [1_000_000, 10_000_000, 500_000, true],
  );
  assertEquals(read, 6_000);
});
