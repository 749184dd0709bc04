import { assertStringIncludes, assertThrows } from "@std/assert";
import { type Behaviour, createNode } from "@devts/devts";
import { memoryRegisters } from "@devts/node/coordination";
import { memoryStorage } from "@devts/node/storage";
import { json } from "@devts/protocol/json";
import { documents } from "./documents/mod.ts";
import { jobs } from "./jobs/mod.ts";

for (const part of [jobs, documents]) {
  Deno.test(`${part.name}() refuses a codec without bytes, and names the remedy`, async () => {
    await using node = createNode({ cluster: "test", codec: json() });
    const options = { registers: memoryRegisters(), storage: memoryStorage() };
    const behaviour: Behaviour<unknown> = part(options);
    const { message } = assertThrows(
      () => node.use("all", behaviour),
      TypeError,
      `Cannot use ${part.name}() as "all": it sends bytes, which the codec "json" does not carry`,
    );
    assertStringIncludes(message, "leave out the option `codec`");
  });
}
