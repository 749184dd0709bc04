// deno-lint-ignore-file no-console -- its test closes the output

/** Prints a line, and several more during its shutdown. */
import { setTimeout as sleep } from "node:timers/promises";
import { createNode, exitOnSignal } from "@devts/devts";

exitOnSignal(createNode({ cluster: "demo" }), {
  async before() {
    for (const part of ["web server", "mailer", "cache", "pool"]) {
      console.log(`closing the ${part}`);
      await sleep(20);
    }
  },
});
setInterval(() => {}, 1_000);
console.log("ready");
