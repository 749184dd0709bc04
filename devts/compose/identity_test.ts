import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import { encodePublicKey } from "@devts/protocol/identity";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import {
  createIdentityFile,
  readIdentityFile,
  readSecretFile,
  signIdentity,
} from "./identity.ts";
import { createNode, JoinError, type NodeOptions } from "../../mod.ts";

const DAY = 86_400_000;
const quiet = { debug() {}, info() {}, warn() {}, error() {} };

async function inFolder(
  work: (folder: string) => Promise<void>,
): Promise<void> {
  const folder = await Deno.makeTempDir();
  try {
    await work(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Encodes a text in UTF-16, by default little-endian, as PowerShell 5.1 does. */
function utf16(text: string, order = "little-endian"): Uint8Array {
  return Uint8Array.from([...text].flatMap((char) => {
    const bytes = [char.charCodeAt(0) & 0xff, char.charCodeAt(0) >> 8];
    return order === "little-endian" ? bytes : bytes.reverse();
  }));
}

Deno.test("createIdentityFile() creates a new file that only its owner can read", () =>
  inFolder(async (folder) => {
    const path = `${folder}/node.json`;
    const made = await createIdentityFile(path);
    assertEquals((await readIdentityFile(path)).id, made.id);
    await assertRejects(
      () => createIdentityFile(path),
      Deno.errors.AlreadyExists,
    );
    if (Deno.build.os === "windows") return;
    assertEquals(((await Deno.stat(path)).mode ?? 0) & 0o777, 0o600);
    await Deno.chmod(path, 0o644);
    await assertRejects(
      () => readIdentityFile(path),
      TypeError,
      "every user can read it",
    );
  }));

Deno.test("readSecretFile() refuses a file that every user can read", () =>
  inFolder(async (folder) => {
    const path = `${folder}/secret`;
    const text = encodeSecret(createSecret());
    await Deno.writeTextFile(path, `${text}\n`, { mode: 0o600 });
    assertEquals(await readSecretFile(path), text);
    if (Deno.build.os === "windows") return;
    await Deno.chmod(path, 0o440); // a mounted secret
    assertEquals(await readSecretFile(path), text);
    await Deno.chmod(path, 0o644);
    await assertRejects(
      () => readSecretFile(path),
      TypeError,
      "every user can read it",
    );
  }));

Deno.test("readSecretFile() accepts the formats of common editors and tools", () =>
  inFolder(async (folder) => {
    const path = `${folder}/secret`;
    const text = encodeSecret(createSecret());
    for (
      const content of [
        text,
        `\ufeff${text}\r\n`,
        `"${text}"`,
        `# demo\n\n${text} # since May\n`,
        `SECRET=${text}\n`,
        `export SECRET='${text}'\n`,
        utf16(`\ufeff${text}\r\n`),
        utf16(text),
        utf16(`\ufeff${text}`, "big-endian"),
      ]
    ) {
      const bytes = typeof content === "string"
        ? new TextEncoder().encode(content)
        : content;
      await Deno.writeFile(path, bytes, { mode: 0o600 });
      assertEquals(await readSecretFile(path), text, `${content}`);
    }
  }));

Deno.test("readSecretFile() takes the raw bytes of `openssl rand 32`, and no other binary file", () =>
  inFolder(async (folder) => {
    const path = `${folder}/secret`;
    // It has line breaks, and begins like UTF-16.
    const bytes = Uint8Array.from({ length: 700 }, (_, at) => at * 138 % 256);
    await Deno.writeFile(path, bytes.subarray(0, 32), { mode: 0o600 });
    assertEquals(
      await readSecretFile(path),
      encodeSecret(bytes.subarray(0, 32)),
    );
    await Deno.writeFile(path, bytes);
    await assertRejects(() => readSecretFile(path), TypeError, "it is no text");
    await Deno.writeTextFile(path, "пароль!".repeat(2).padEnd(20));
    await assertRejects(() => readSecretFile(path), TypeError, "not one value");
  }));

Deno.test("readSecretFile() reports the reason and the file, but no content", () =>
  inFolder(async (folder) => {
    const path = `${folder}/secret`;
    const text = encodeSecret(createSecret());
    for (
      const [content, cause] of [
        ["", "empty"],
        ["hunter2", "7 characters, not 43"],
        [btoa(text), "encoded in base64 twice"],
        [`${text}\n${text}\n`, "2 lines with values"],
      ] as const
    ) {
      await Deno.writeTextFile(path, content, { mode: 0o600 });
      const error = await assertRejects(() => readSecretFile(path), TypeError);
      assertStringIncludes(error.message, cause);
      assertStringIncludes(error.message, path);
      const start = content.slice(0, 7);
      assert(start === "" || !error.message.includes(start), error.message);
    }
  }));

Deno.test("readSecretFile() and readIdentityFile() say which file is missing, and where it was needed", async () => {
  for (const read of [readSecretFile, readIdentityFile]) {
    const error = await assertRejects(
      // A call in place of a result would leave no line in Bun.
      async () => void await read("missing"),
      Error,
      'Cannot read "missing": there is no such file',
    );
    assertMatch(error.stack ?? "", /^\w+: Cannot .*\n +at .*identity_test/);
  }
});

Deno.test("readIdentityFile() accepts UTF-8 and UTF-16, and reports no part of a key", () =>
  inFolder(async (folder) => {
    const path = `${folder}/node.json`;
    const { id } = await createIdentityFile(path);
    const text = await Deno.readTextFile(path);
    await Deno.writeFile(path, utf16(`\ufeff${text}`));
    assertEquals((await readIdentityFile(path)).id, id);
    const { key } = JSON.parse(text);
    for (const bad of [key, `{"key": ${key}}`, `{"key": "${key}=="}`, "[]"]) {
      await Deno.writeTextFile(path, bad);
      const error = await assertRejects(
        () => readIdentityFile(path),
        TypeError,
      );
      assertStringIncludes(error.message, path);
      assert(!error.message.includes(key.slice(0, 8)), error.message);
    }
  }));

Deno.test("readIdentityFile() names the file of a grant for another key", () =>
  inFolder(async (folder) => {
    const authority = await createIdentityFile(`${folder}/authority.json`);
    await createIdentityFile(`${folder}/node.json`);
    const granted = `${folder}/grant.json`;
    const [from, until] = [Date.now(), Date.now() + DAY];
    const { key } = authority;
    const text = await signIdentity(authority, {
      cluster: "demo",
      key,
      from,
      until,
    });
    await Deno.writeTextFile(granted, text);
    const error = await assertRejects(
      () => readIdentityFile(`${folder}/node.json`, granted),
      TypeError,
    );
    assertStringIncludes(error.message, "it is for another key");
    assertStringIncludes(error.message, granted);
  }));

Deno.test("nodes with keys of one authority can join, except revoked ones", () =>
  inFolder(async (folder) => {
    const authority = await createIdentityFile(`${folder}/authority.json`);
    const signed = async (name: string): Promise<Partial<NodeOptions>> => {
      const path = `${folder}/${name}.json`;
      const { key } = await createIdentityFile(path);
      const text = await signIdentity(authority, {
        cluster: "demo",
        key,
        from: Date.now() - DAY,
        until: Date.now() + DAY,
      });
      await Deno.writeTextFile(`${path}.grant`, text);
      return { identity: await readIdentityFile(path, `${path}.grant`) };
    };
    const trust = { authorities: [encodePublicKey(authority.key)] };
    const options = { cluster: "demo", logger: quiet };
    const [one, two, three] = [
      await signed("1"),
      await signed("2"),
      await signed("3"),
    ];
    const revoked = [three.identity?.id ?? ""];
    await using first = createNode({
      ...options,
      ...one,
      trust: { ...trust, revoked },
    });
    await using second = createNode({ ...options, ...two, trust });
    first.on("twice", (number) => 2 * Number(number));
    const address = await first.listen("tcp://127.0.0.1:0");
    assertEquals(await second.join(address), 1);
    assertEquals(await second.request(first.id, "twice", 4), 8);
    await using third = createNode({ ...options, ...three, trust });
    assertEquals(await third.join(address), 0);
    assert(!first.members.has(third.id));
    // This node was trusted until now.
    const gone = Promise.withResolvers<void>();
    first.onSystem("leave", () => gone.resolve());
    first.revoke(second.id);
    await gone.promise;
    assertEquals(await second.join(address), 0);
    const plain = createNode(options);
    assertThrows(
      () => plain.revoke(second.id),
      TypeError,
      "create it with `trust`",
    );
  }));

Deno.test("a node with a copied key does not replace the original one", () =>
  inFolder(async (folder) => {
    const path = (name: string) => `${folder}/${name}.json`;
    const keys = await Promise.all(
      ["one", "two"].map((name) => createIdentityFile(path(name))),
    );
    const options = {
      cluster: "demo",
      logger: quiet,
      trust: { keys: keys.map(({ key }) => encodePublicKey(key)) },
    };
    const identity = await readIdentityFile(path("two"));
    await using first = createNode({
      ...options,
      identity: await readIdentityFile(path("one")),
    });
    await using second = createNode({ ...options, identity });
    second.on("twice", (number) => 2 * Number(number));
    const conflicts: string[] = [];
    const { promise: bothReported, resolve } = Promise.withResolvers<void>();
    const note = ({ id }: { readonly id: string }): void => {
      if (conflicts.push(id) === 2) resolve();
    };
    first.onSystem("duplicateId", note);
    const address = await first.listen("tcp://127.0.0.1:0");
    assertEquals(await second.join(address), 1);

    await using copy = createNode({ ...options, identity });
    copy.onSystem("duplicateId", note);
    await assertRejects(() => copy.join(address), JoinError, "share the id");
    await bothReported;
    assertEquals(conflicts, [second.id, second.id]);
    assertEquals(await first.request(second.id, "twice", 4), 8);
    assertEquals(first.members.get(second.id)?.incarnation, second.incarnation);
  }));
