/** Decides which requests `inspect` answers: those that send a credential. Their address proves nothing behind a proxy. */
import { hash, timingSafeEqual } from "node:crypto";
import { quoted } from "@devts/node/internal";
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
export type Guard = (request: Request) => Response | null;

/**
 * Returns a guard that accepts each of some credentials; `undefined` stands for none.
 *
 * @throws {TypeError} If a credential is too short to resist guessing.
 */
export function guardOf(...credentials: (string | undefined)[]): Guard {
  const accepted = credentials.filter((one) => one !== undefined);
  if (accepted.length === 0) return refuseAll;
  const short = accepted.find(({ length }) => length < MIN_LENGTH);
  if (short !== undefined) {
    throw new TypeError(
      `Cannot inspect with a credential of ${short.length} characters: use ${MIN_LENGTH} or more, such as the output of \`${secretCommand()}\``,
    );
  }
  const expected = accepted.map(digest);
  return ({ headers }) => {
    const login = loginIn(headers);
    const given = login && digest(login.credential);
    if (given && expected.some((one) => timingSafeEqual(given, one))) {
      return null;
    }
    return new Response("The dashboard needs the credential of `inspect`.\n", {
      status: 401,
      headers: { "www-authenticate": REALM },
    });
  };
}

function refuseAll(): Response {
  const text =
    "Refused: without a credential, only /health and /ready answer. Pass one: inspect(node, { credential }). On your own machine, run `devts page`.\n";
  return new Response(text, { status: 403 });
}

function remoteOf({ remoteAddr }: ConnectionInfo): string | null {
  return remoteAddr !== undefined && "hostname" in remoteAddr
    ? String(remoteAddr.hostname)
    : null;
}

/** Returns true if a browser has sent a request for a page of another origin. */
export function isForeign({ headers, url }: Request): boolean {
  const site = headers.get("sec-fetch-site");
  if (site) return site !== "same-origin";
  // Browsers send that header only over HTTPS and to localhost.
  const origin = headers.get("origin");
  if (!origin) return false;
  const hosts = [new URL(url).host, headers.get("x-forwarded-host")];
  return !URL.canParse(origin) || !hosts.includes(new URL(origin).host);
}

/** Names the sender of a request for the log. Users choose their names freely. */
export function senderOf({ headers }: Request, info: ConnectionInfo): string {
  const { user, credential } = loginIn(headers) ?? {};
  const remote = remoteOf(info);
  // Some people paste the credential into both fields.
  const name = user && user !== credential ? quoted(user) : "a user";
  return remote ? `${name} at ${remote}` : name;
}

/** Reads the `Authorization` header, which has a bearer token, or a name and a password. */
function loginIn(
  headers: Headers,
): { readonly user: string; readonly credential: string } | null {
  const [, scheme = "", value = ""] =
    /^(\w+) +(.+)$/.exec(headers.get("authorization") ?? "") ?? [];
  if (scheme.toLowerCase() === "bearer") return { user: "", credential: value };
  if (scheme.toLowerCase() !== "basic") return null;
  try {
    const bytes = Uint8Array.fromBase64(value);
    const [user = "", ...password] = new TextDecoder().decode(bytes).split(":");
    return { user, credential: password.join(":") };
  } catch {
    return null;
  }
}

/** Gives all credentials one length, as a comparison in constant time requires. */
function digest(text: string): Uint8Array {
  return hash("sha256", text, "buffer");
}
