import { assertEquals } from "@std/assert";
import { rulesOf } from "../options.ts";
import { Limits } from "./limits.ts";

Deno.test("the default of maxJobs rises only where no owner must load the whole queue", () => {
  const allowed = (
    whyNotLong: string | null,
  ): boolean[] => {
    const limits = new Limits(
      { whyNotLong },
      { rules: rulesOf({}), sizes: {}, warn: () => {} },
    );
    return [
      ...[100_000, 100_001, 20_000_001].map((count) =>
        limits.allowOpen(count, 0)
      ),
      limits.allowFinished("failed", 100_001, 0, 0),
    ];
  };
  assertEquals(allowed(null), [true, true, false, true]);
  assertEquals(allowed("it has three replicas"), [
    true,
    false,
    false,
    false,
  ]);
});
