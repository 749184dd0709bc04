/**
 * Decides which requests `inspect` answers. With a credential, it answers those that send it.
 * Without one, it answers only requests from this machine.
 */
import { secretCommand } from "@devts/protocol/secret";

/** Minimum length of a credential, in characters. */
const MIN_LENGTH = 16;
const REALM = 'Basic realm="devts", charset="UTF-8"';

/** The remote end of a request, as `Deno.serve` passes it to a handler. */
export interface ConnectionInfo {
  /** The address of the remote end. */
  readonly remoteAddr?: object;
}

/** Returns the response to a request that is refused, or `null` if it is allowed. */
export type Guard = (
  request: Request,
  info: ConnectionInfo,
) => Promise<Response | null>;

/**
 * Returns the guard for a credential; `undefined` stands for none.
 *
 * @throws {TypeError} If the credential is too short to resist guessing.
 */
export function guardOf(credential: string | undefined): Guard {
  if (credential === undefined) return refuseRemote;
  if (credential.length < MIN_LENGTH) {
    throw new TypeError(
      `Cannot inspect with a credential of ${credential.length} characters: use ${MIN_LENGTH} or more, such as the output of \`${secretCommand()}\``,
    );
  }
  const expected = digest(credential);
  return async ({ headers }) => {
    const given = credentialIn(headers.get("authorization") ?? "");
    if (given !== null && isEqual(await digest(given), await expected)) {
      return null;
    }
    return new Response("The dashboard needs the credential of `inspect`.\n", {
      status: 401,
      headers: { "www-authenticate": REALM },
    });
  };
}

/**
 * Refuses requests from other machines. The name of the host must be local, too: otherwise a
 * foreign page could read the answers through a name that resolves to this machine.
 */
function refuseRemote(
  request: Request,
  { remoteAddr }: ConnectionInfo,
): Promise<Response | null> {
  const remote = remoteAddr !== undefined && "hostname" in remoteAddr
    ? String(remoteAddr.hostname)
    : null;
  const { hostname } = new URL(request.url);
  if (remote !== null && isLocal(remote) && isLocal(hostname)) {
    return Promise.resolve(null);
  }
  const why = remote === null
    ? "the server does not say where the request comes from"
    : "the request does not come from this machine";
  const text =
    `Refused: ${why}. Pass a credential: inspect(node, { credential }).\n`;
  return Promise.resolve(new Response(text, { status: 403 }));
}

function isLocal(host: string): boolean {
  return /^(?:localhost|(?:::ffff:)?127(?:\.\d{1,3}){3}|::1|\[::1\])$/i
    .test(host);
}

/** Returns the credential of an `Authorization` header: a bearer token, or a password. */
function credentialIn(header: string): string | null {
  const [, scheme = "", value = ""] = /^(\w+) +(.+)$/.exec(header) ?? [];
  if (scheme.toLowerCase() === "bearer") return value;
  if (scheme.toLowerCase() !== "basic") return null;
  try {
    const bytes = Uint8Array.from(atob(value), (char) => char.charCodeAt(0));
    const [, ...password] = new TextDecoder().decode(bytes).split(":");
    return password.join(":");
  } catch {
    return null;
  }
}

async function digest(text: string): Promise<Uint8Array> {
  const bytes = new TextEncoder().encode(text);
  return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
}

/** Compares digests in constant time. */
function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.reduce(
    (difference, byte, at) => difference | byte ^ (b[at] ?? 0),
    0,
  ) === 0;
}
