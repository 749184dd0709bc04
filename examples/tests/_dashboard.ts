// deno-lint-ignore-file no-console -- prints its result

/**
 * `deno run -A examples/tests/_dashboard.ts` takes the picture `docs/dashboard.png` of `demo.ts --keep`. It needs
 * Chromium.
 *
 * @module
 */

import { setTimeout as pause } from "node:timers/promises";
import { findChromium, openPage } from "./_chromium.ts";
import { start } from "./_process.ts";

const PICTURE = "docs/dashboard.png";
const WIDTH = 1_060;
/** Time for which the page measures rates, in ms. */
const MEASURING = 12_000;

await using demo = start("demo/demo.ts", ["--keep"]);
const [url = ""] = await demo.line(/http:\S+/);
await using browser = await openPage(findChromium() ?? "chromium", url, [
  "--hide-scrollbars",
  `--window-size=${WIDTH},400`,
]);
await browser.shows("#problems", /failed run/);
await pause(MEASURING);
await Deno.writeFile(
  new URL(`../../${PICTURE}`, import.meta.url),
  await browser.picture(WIDTH),
);
console.log(PICTURE);
demo.kill("SIGINT");
await demo.status;
