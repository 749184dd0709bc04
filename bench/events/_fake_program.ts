/**
 * A fake system that reports 1,000 messages per second without sending any. In
 * `_fake_program.ts WRONG`, `WRONG` is the number of wrong messages in each run.
 *
 * @module
 */

import { serve } from "../harness/serve.ts";

const wrong = Number(Deno.args[0]);
let sum = 0;
let count = 0;

await serve({
  expect: (args) => {
    count = args.number("count");
    sum = count * (count - 1) / 2;
    return {};
  },
  publish: (args) => ({ startedAt: 0, cpu: 2 * args.number("count") }),
  arrived: () => ({ endedAt: count, cpu: count, wrong, sum }),
  request: (args) => ({
    startedAt: 0,
    endedAt: args.number("count"),
    cpu: 0,
    p50: 3,
    p99: 5,
    wrong,
  }),
});
