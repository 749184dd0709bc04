import { assertMatch } from "@std/assert";
import { clusters } from "./clusters.ts";
import { gateway } from "./gateway.ts";
import { idle } from "./idle.ts";
import { idleKeys } from "./idle_keys.ts";
import { objects } from "./objects.ts";
import { slowSubscriber } from "./slow_subscriber.ts";
import { state } from "./state.ts";
import { streams } from "./streams.ts";

/** Scenarios that only have more processes, longer messages or another stall than others. */
const VARIANTS =
  /to [15]0 processes|1024 KiB|by a signal|objects, 1 caller|SIGSTOP|^100000|Idempotency/;

for (
  const { name, measure } of [
    ...idle,
    ...clusters,
    ...slowSubscriber,
    ...streams,
    ...objects,
    ...idleKeys,
    ...gateway,
    ...state,
  ]
) {
  if (VARIANTS.test(name)) continue;
  Deno.test(`scenario "${name}" measures what its nodes do`, async () => {
    const result = await measure({ scale: 0.002, progress: () => {} });
    // Lost and malformed events would be named.
    assertMatch(result, /^(?!.*(?:wrong|lost)).*\d/);
  });
}
