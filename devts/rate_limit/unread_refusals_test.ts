import { assertEquals } from "@std/assert";
import { pass, passFor } from "../../node/tests/_support.ts";
import { virtualWorld } from "../../node/tests/_world.ts";
import { rateLimit, rateLimitHeaders, type RateLimitResult } from "./mod.ts";

const USES: [string, (result: RateLimitResult) => unknown, number][] = [
  ["only tests the object", Boolean, 1],
  ["tests `isAllowed`", ({ isAllowed }) => isAllowed, 0],
  ["tests `retryAfter`", ({ retryAfter }) => retryAfter > 0, 0],
  ["makes headers of it", rateLimitHeaders, 0],
  ["copies it", (result) => structuredClone(result), 0],
];

for (const [how, use, warnings] of USES) {
  Deno.test(`refusals cause ${warnings} warning if the program ${how}`, async () => {
    await using world = virtualWorld();
    const { node, log } = world.add("n0");
    const logins = node.use("logins", rateLimit({ limit: 1, window: 60_000 }));
    const results: RateLimitResult[] = [];
    for (let i = 0; i < 3; i++) {
      const result = await passFor(world.clock, logins.take("ada"));
      use(result);
      results.push(result);
    }
    await pass(world.clock, 5_000);
    assertEquals(
      log.of("warn").filter((line) => line.includes("`isAllowed`")).length,
      warnings,
    );
    assertEquals(results.map(({ isAllowed }) => isAllowed), [
      true,
      false,
      false,
    ]);
  });
}
