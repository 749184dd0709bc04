/** A link ends when the grant of its peer expires. Each rule of that has a planted fault. */
import { assertEquals, AssertionError, assertRejects } from "@std/assert";
import type { Rights } from "@devts/protocol";
import {
  Belief,
  createIdentity,
  encodePublicKey,
  grant,
  identityFromKeyPair,
} from "@devts/protocol/identity";
import { trusted } from "@devts/protocol/trusted";
import { type Transport, wrapTransport } from "@devts/transport";
import { memory } from "@devts/transport/memory";
import { mutantTest, type Mutation } from "../../tests/harness/_mutant.ts";
import { Node } from "../node.ts";
import { pass, passFor } from "../tests/_support.ts";
import { virtualWorld, type World } from "../tests/_world.ts";

const HOUR = 3_600_000;
const SOUND = { Node, Belief, trusted };

/** Returns a transport that connects only once. The signatures of a further handshake could outlast the test. */
function dialOnce({ network }: World): Transport {
  const inner = memory(network);
  let dials = 0;
  return wrapTransport(inner, {
    connect: (address, options) =>
      dials++ === 0
        ? inner.connect(address, options)
        : Promise.reject(new Error("the network is down")),
  });
}

/** Checks the link of a member and that of a guest, while the time of day steps to the end of their grants. */
async function check({ Node, Belief, trusted }: typeof SOUND): Promise<void> {
  await using world = virtualWorld();
  const { clock } = world;
  const { identity: authority } = await createIdentity();
  const authorities = [encodePublicKey(authority.key)];
  let now = Date.UTC(2026, 0, 1);
  const until = now + HOUR;
  const partsOf = async (term: { until: number; rights?: Rights }) => {
    const { identity: { key, keys } } = await createIdentity();
    const signed = await grant(authority, {
      cluster: "test",
      key,
      from: 0,
      ...term,
    });
    const identity = await identityFromKeyPair(keys, signed);
    const belief = new Belief({ authorities });
    const protocol = trusted({ identity, belief, now: () => now });
    return { id: identity.id, protocol };
  };
  const own = await partsOf({ until: until + HOUR });
  const server = new Node(
    world.parts(own.id, { ...own, wallClock: () => now }),
  );
  try {
    await passFor(clock, server.listen("memory://server"));
    const ids: string[] = [];
    for (
      const term of [{ until }, { until, rights: { emit: [], handle: [] } }]
    ) {
      const parts = await partsOf(term);
      // The virtual clock must not run ahead of the signatures.
      await world.add(parts.id, { ...parts, transport: dialOnce(world) }).node
        .join("memory://server");
      ids.push(parts.id);
    }
    const expired = (): boolean[] =>
      ids.map((id) =>
        /grant has expired/.test(JSON.stringify(server.explain(id)))
      );
    now = until - HOUR / 2;
    await pass(clock, 10_000);
    assertEquals(expired(), [false, false]);
    now = until;
    await pass(clock, 10_000);
    assertEquals(expired(), [true, true]);
  } finally {
    await passFor(clock, server.close());
  }
}

const FAULTS: Readonly<Record<string, Mutation>> = {
  "a verdict lacks the end of its grant": {
    folder: "protocol/",
    file: "trust.ts",
    code: ", until: of.until }",
    fault: " }",
  },
  "a handshake drops it for a member": {
    folder: "protocol/",
    file: "proofs.ts",
    code: "{ ...byKey, ...term }",
    fault: "byKey",
  },
  "a handshake drops it for a guest": {
    folder: "protocol/",
    file: "proofs.ts",
    code: "...term, rights }",
    fault: "rights }",
  },
  "a link ignores it": {
    folder: "node/",
    file: "links.ts",
    code: "this.#endAt(link, proven.until);",
    fault: ";",
  },
  "a link ends early": {
    folder: "node/",
    file: "links.ts",
    code: "left <= 0",
    fault: "left <= 1_800_000",
  },
  "a link misses a step of the time of day": {
    folder: "node/",
    file: "links.ts",
    code: "Math.min(left, GRANT_CHECK)",
    fault: "left",
  },
};

Deno.test("a link ends when its grant expires, also after a step of the time of day", () =>
  check(SOUND));

for (const [name, mutation] of Object.entries(FAULTS)) {
  Deno.test(mutantTest(
    `a link does not end with its grant if ${name}`,
    mutation,
    mutation.folder === "node/" ? ["node.ts"] : ["trust.ts", "trusted.ts"],
    (mutant) =>
      assertRejects(() => check({ ...SOUND, ...mutant }), AssertionError),
  ));
}
