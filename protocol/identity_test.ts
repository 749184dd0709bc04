import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { isSignature } from "./crypto.ts";
import {
  Belief,
  createIdentity,
  encodePublicKey,
  type Grant,
  grant,
  identityFromKeyPair,
  parseIdentity,
  readGrant,
  sign,
} from "./identity.ts";
import type { Rights } from "./types.ts";

const NOW = Date.UTC(2030, 0, 1);

/** Lists of names that are too long, each with the reason. */
const BAD_RIGHTS: readonly [rights: Rights, fault: string][] = [
  [{ emit: new Array(65).fill("a"), handle: [] }, "at most 64 names of each"],
  [{ emit: [], handle: [""] }, "names must be 1 to 256 characters"],
  [{ emit: ["a".repeat(257)], handle: [] }, "names must be 1 to 256"],
];

Deno.test("identityFromKeyPair() uses a private key that no script can read", async () => {
  const keys = await crypto.subtle.generateKey("Ed25519", false, [
    "sign",
    "verify",
  ]);
  assert("privateKey" in keys);
  const identity = await identityFromKeyPair(keys);
  const message = Uint8Array.of(1, 2, 3);
  const signature = await sign(identity, "", message);
  assert(await isSignature(identity.key, signature, message));
  assertEquals(identity.id.length, 32);
});

Deno.test("parseIdentity() refuses the grant of another key", async () => {
  const { identity: authority } = await createIdentity();
  const { identity: other } = await createIdentity();
  const { text } = await createIdentity();
  const term = { cluster: "demo", from: NOW, until: NOW + 1 };
  const granted = await grant(authority, { ...term, key: other.key });
  await assertRejects(
    () => parseIdentity(text, granted),
    TypeError,
    "Cannot use the grant: it is for another key",
  );
});

Deno.test("grant() signs rights, and refuses what nodes would not accept", async () => {
  const { identity: authority } = await createIdentity();
  const { identity: { key } } = await createIdentity();
  const rights = { emit: ["chat.*"], handle: ["chat.said"] };
  const good: Grant = {
    cluster: "demo",
    key,
    from: NOW,
    until: NOW + 1,
    rights,
  };
  assertEquals(readGrant(await grant(authority, good)), good);
  const bad: readonly (readonly [Partial<Grant>, string])[] = [
    [{ cluster: "" }, "its cluster must be 1 to 64 printable characters"],
    [{ key: key.subarray(1) }, "its key is not a valid Ed25519 public key"],
    [{ until: NOW }, "it must end after it begins"],
    ...BAD_RIGHTS.map(([rights, fault]) => [{ rights }, fault] as const),
    [
      { rights: { emit: new Array(10).fill("a".repeat(256)), handle: [] } },
      "over the limit of 2048",
    ],
  ];
  for (const [changes, fault] of bad) {
    const error = await assertRejects(
      () => grant(authority, { ...good, ...changes }),
      RangeError,
    );
    assertStringIncludes(error.message, "Cannot grant: ");
    assertStringIncludes(error.message, fault);
  }
});

Deno.test("Belief names the listed key whose rights are out of range", async () => {
  const { identity } = await createIdentity();
  const key = encodePublicKey(identity.key);
  for (const [rights, fault] of BAD_RIGHTS) {
    const error = assertThrows(
      () => new Belief({ keys: [key, { key, rights }] }),
      TypeError,
    );
    assertStringIncludes(error.message, "the rights of key 2 in the list");
    assertStringIncludes(error.message, fault);
  }
});

Deno.test("Belief refuses a listed node from its revocation on", async () => {
  const { identity: { id, key } } = await createIdentity();
  const belief = new Belief({ keys: [encodePublicKey(key)] });
  const peer = { key, grant: new Uint8Array(0), cluster: "demo", now: NOW };
  assertEquals(await belief.judge(peer), { rights: null });
  belief.revoke(id);
  assertEquals(await belief.judge(peer), { fault: `node "${id}" is revoked` });
});

Deno.test("Belief refuses bytes that are no key", async () => {
  const belief = new Belief({});
  for (const key of [new Uint8Array(32), new Uint8Array(31).fill(9)]) {
    assertEquals(
      await belief.judge({
        key,
        grant: new Uint8Array(0),
        cluster: "demo",
        now: NOW,
      }),
      { fault: "its key is not a valid Ed25519 public key" },
    );
  }
});
