/** Malformed input causes only the documented errors. `SEEDS=1000` tests millions of inputs. */
import { assert } from "@std/assert";
import { seededRandom } from "@devts/routing/testing";
import { testSeeds } from "../harness/seeds.ts";
import { malform, targets } from "./targets.ts";
import { AttackedNode } from "./whole_node.ts";

for (
  const { name, samples, read, isExpected } of await targets(seededRandom(1))
) {
  testSeeds(`${name} reads malformed input or rejects it`, 1, async (seed) => {
    const random = seededRandom(seed);
    for (let i = 0; i < 2_000; i++) {
      const input = malform(samples, random);
      try {
        await read(input);
      } catch (error) {
        assert(isExpected(error), `With ${input.toHex()}: ${error}`);
      }
    }
  });
}

testSeeds(
  "a node with all features serves its members while others send malformed messages",
  1,
  async (seed) => {
    await using node = await AttackedNode.create();
    await node.attack(2_000, seededRandom(seed));
  },
);
