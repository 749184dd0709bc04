/**
 * Files with the keys of nodes: creating, reading and signing them.
 *
 * ```ts
 * import { createNode } from "@devts/devts";
 * import {
 *   createIdentityFile,
 *   readIdentityFile,
 *   signIdentity,
 * } from "@devts/devts/identity";
 * import { encodePublicKey, parseKey } from "@devts/devts/protocol/identity";
 * import { assertEquals } from "@std/assert";
 *
 * const folder = await Deno.makeTempDir();
 *
 * // The operator, on a machine without network:
 * const authority = await createIdentityFile(`${folder}/authority.json`);
 *
 * // Each node. It sends its public key to the operator:
 * const { key } = await createIdentityFile(`${folder}/node.json`);
 *
 * // The operator signs it. The node stores the result:
 * const granted = await signIdentity(authority, {
 *   cluster: "demo",
 *   key: parseKey(encodePublicKey(key)),
 *   from: Date.now(),
 *   until: Date.now() + 365 * 86_400_000,
 * });
 * await Deno.writeTextFile(`${folder}/node.grant.json`, granted);
 *
 * const identity = await readIdentityFile(
 *   `${folder}/node.json`,
 *   `${folder}/node.grant.json`,
 * );
 * const trust = { authorities: [encodePublicKey(authority.key)] };
 * await using node = createNode({ cluster: "demo", identity, trust });
 * assertEquals(node.id, identity.id);
 * await Deno.remove(folder, { recursive: true });
 * ```
 *
 * @module
 */
import {
  createIdentity,
  type Grant,
  grant,
  identityFromKeyPair,
  nodeIdOf,
  parseIdentity,
} from "@devts/protocol/identity";
import { encodeSecret, parseSecret } from "@devts/protocol/secret";
import {
  createPrivateFile,
  forCaller,
  readPrivateBytes,
  readPrivateText,
  readText,
  textOf,
  textsIn,
  valuesIn,
} from "./key_files.ts";
import type { NodeIdentity } from "./secure.ts";

export type { NodeIdentity } from "./secure.ts";

/**
 * Creates a key in a new file that only its owner can read.
 *
 * @example
 * ```ts ignore
 * const { id, key } = await createIdentityFile("node.json");
 * ```
 *
 * @throws {Error} If the file exists: with the code `EEXIST`, in Deno a
 * `Deno.errors.AlreadyExists`.
 */
export async function createIdentityFile(
  path: string | URL,
): Promise<NodeIdentity> {
  const { identity, text } = await createIdentity();
  await createPrivateFile(path, `${JSON.stringify({ key: text })}\n`);
  return identity;
}

/**
 * Reads the key of a node, and optionally the grant of an authority.
 *
 * @example
 * ```ts ignore
 * await createIdentityFile("node.json"); // when the server is set up
 * const identity = await readIdentityFile("node.json"); // at each start
 * ```
 *
 * @param path A file of {@linkcode createIdentityFile}. Its group may have read access.
 * @param granted A file with the text of {@linkcode signIdentity}.
 * @throws {TypeError} If a file is malformed, or every user of the machine can read the
 * key.
 */
export async function readIdentityFile(
  path: string | URL,
  granted?: string | URL,
): Promise<NodeIdentity> {
  return await forCaller(readIdentityFile, () => readIdentity(path, granted));
}

async function readIdentity(
  path: string | URL,
  granted: string | URL | undefined,
): Promise<NodeIdentity> {
  const file = await readPrivateText(path, "the key");
  const identity = await explained(path, () => {
    const { key } = textsIn(file, "key");
    return parseIdentity(key);
  });
  if (granted === undefined) return identity;
  const grantFile = await readText(granted);
  return await explained(granted, async () => {
    const { grant, certificate } = textsIn(grantFile, "grant", "certificate");
    const bytes = Uint8Array.fromBase64(grant);
    const { keys } = identity;
    return {
      ...await identityFromKeyPair(keys, bytes),
      ...(certificate === "" ? {} : { certificate }),
    };
  });
}

/**
 * Signs the key of a node with a grant for a cluster, and with a certificate that lets
 * the node issue its own TLS certificates.
 *
 * @example
 * ```ts ignore
 * const from = Date.now();
 * const text = await signIdentity(authority, { cluster: "demo", key, from, until: from + 86_400_000 });
 * ```
 *
 * @param authority Identity of the authority. Nodes trust it by its public key.
 * @param of Content of the grant. With rights, the node is a guest.
 * @returns The text for a file. It is not secret.
 * @throws {RangeError} If a value is out of range.
 */
export async function signIdentity(
  authority: NodeIdentity,
  of: Grant,
): Promise<string> {
  const granted = await grant(authority, of);
  const text = granted.toBase64();
  // Guests are never dialled, so they need no certificate.
  const certificate = of.rights ? "" : await certificateOf(authority, of);
  return `${JSON.stringify({ grant: text, certificate }, null, 2)}\n`;
}

async function certificateOf(
  authority: NodeIdentity,
  { key, from, until }: Grant,
): Promise<string> {
  const { nodeCertificate } = await import("@devts/transport/certificates");
  return await nodeCertificate({
    id: await nodeIdOf(key),
    key,
    from,
    until,
    authority: authority.keys,
    authorityKey: authority.key,
  });
}

/**
 * Reads a secret from a file with the output of `deno run jsr:@devts/devts/cli secret`.
 * Ignores comments, quotes and a name in front (`SECRET=…`). It also takes 32, 48 or 64 raw bytes.
 *
 * @example
 * ```ts ignore
 * import { readSecretFile } from "@devts/devts/identity";
 * import { createSecret } from "@devts/devts/protocol/secret";
 *
 * await Deno.writeFile("secret.txt", createSecret(), { mode: 0o600 });
 * const secret = await readSecretFile("secret.txt");
 * ```
 *
 * @param path The file. Its group may have read access, as with mounted secrets.
 * @throws {TypeError} If it is malformed, or every user of the machine can read it.
 */
export async function readSecretFile(path: string | URL): Promise<string> {
  return await forCaller(readSecretFile, async () => {
    const bytes = await readPrivateBytes(path, "the secret");
    return await explained(
      path,
      () => encodeSecret(secretIn(bytes)),
    );
  });
}

/** Returns the secret in a file. Its text may be wrapped. */
function secretIn(bytes: Uint8Array): Uint8Array {
  const lines = valuesIn(textOf(bytes));
  try {
    return parseSecret(lines.join("\n"));
  } catch (error) {
    if (isBinary(bytes)) {
      // With another length, it is rather the wrong file, such as a public certificate.
      if ([32, 48, 64].includes(bytes.length)) return bytes;
      throw new TypeError(
        `it is no text, and has ${bytes.length} bytes, not 32, 48 or 64`,
      );
    }
    if (lines.length <= 1) throw error;
    throw new TypeError(
      `it has ${lines.length} lines with values; keep each secret in a file of its own`,
    );
  }
}

/** Returns true for bytes that are no text. Of random ones, more than half are not printable in ASCII. */
function isBinary(bytes: Uint8Array): boolean {
  const odd = bytes.filter((byte) => byte > 126 || byte > 13 && byte < 32);
  return odd.length > bytes.length / 6 &&
    new TextDecoder().decode(bytes).includes("\ufffd");
}

/** Adds the name of the file to errors about its content. */
async function explained<T>(
  path: string | URL,
  read: () => T | Promise<T>,
): Promise<T> {
  try {
    return await read();
  } catch (cause) {
    const message = cause instanceof Error ? cause.message : String(cause);
    const why = message.replace(/^Cannot use the (?:secret|key|grant): /, "");
    throw new TypeError(`Cannot use "${path}": ${why}`, { cause });
  }
}
