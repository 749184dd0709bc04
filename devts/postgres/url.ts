/** Reads connection URLs as providers print them. No message of this file contains a password. */

/** How a connection is encrypted, as in libpq. */
export type SslMode =
  | "disable"
  | "prefer"
  | "require"
  | "verify-ca"
  | "verify-full";

/** The parts of a URL. Missing ones come from the `PG…` environment variables. */
export interface Target {
  readonly host?: string;
  readonly port?: number;
  readonly user?: string;
  readonly password?: string;
  readonly database?: string;
  readonly sslMode?: SslMode;
  /** All parameters of the query. */
  readonly parameters: ReadonlyMap<string, string>;
}

const FORM = "postgres://USER:PASSWORD@HOST:5432/DATABASE";
const SCHEME = /^(?:jdbc:)?postgres(?:ql)?(?:\+\w+)?:\/\//i;
/** Matches what follows the credentials: host, port, database and query. */
const LOCATION =
  /^(?:\[([\da-f:.]+)\]|([^:/?#@[\]\s]*))(?::(\d*))?(?:\/([^?#@]*))?(?:\?((?:[^=@#]*=[^#]*)?))?$/i;

const SSL_MODES: ReadonlyMap<string, SslMode> = new Map([
  ["disable", "disable"],
  ["false", "disable"],
  ["0", "disable"],
  ["allow", "prefer"],
  ["prefer", "prefer"],
  ["require", "require"],
  ["no-verify", "require"],
  ["verify-ca", "verify-ca"],
  ["verify-full", "verify-full"],
  ["true", "verify-full"],
  ["1", "verify-full"],
]);

/** @throws {TypeError} If the string is no URL of PostgreSQL. */
export function parseUrl(typed: string): Target {
  // Files of environment variables keep their quotation marks in some tools.
  const url = typed.trim().replace(/^(["'])(.*)\1$/s, "$2");
  if (url === "") {
    throw malformed("it is empty. Is an environment variable missing?");
  }
  if (!SCHEME.test(url)) throw malformed(`it must have the form ${FORM}`);
  const { credentials, location } = split(url.replace(SCHEME, ""));
  const [, ipv6, name = "", port, database, query = ""] = location;
  const colon = credentials.indexOf(":");
  const parameters = new Map(
    query.split("&").filter(Boolean).map((pair): [string, string] => {
      const [key = "", ...value] = pair.split("=");
      return [decoded(key).toLowerCase(), decoded(value.join("="))];
    }),
  );
  const part = (parameter: string, text = ""): string =>
    parameters.get(parameter) ?? decoded(text);
  const texts = {
    host: part("host", ipv6 ?? name),
    user: part("user", colon < 0 ? credentials : credentials.slice(0, colon)),
    password: part("password", colon < 0 ? "" : credentials.slice(colon + 1)),
    database: part("dbname", database),
  };
  if (texts.host.includes(",")) throw severalHosts();
  const number = part("port", port);
  if (
    number !== "" && !(/^\d+$/.test(number) && +number > 0 && +number < 65_536)
  ) {
    throw malformed("its port must be a number from 1 to 65535");
  }
  const mode = parameters.get("sslmode") ?? parameters.get("ssl");
  return {
    ...Object.fromEntries(Object.entries(texts).filter(([, text]) => text)),
    ...number !== "" && { port: Number(number) },
    ...mode !== undefined && { sslMode: sslModeOf(mode) },
    parameters,
  };
}

/** @throws {TypeError} If there is no such mode. */
export function sslModeOf(text: string): SslMode {
  const mode = SSL_MODES.get(text.toLowerCase());
  if (mode) return mode;
  throw malformed(
    "its sslmode must be disable, prefer, require, verify-ca or verify-full",
  );
}

/** Names a database for messages. */
export function titleOf(
  { host = "localhost", port = 5432, database }: Target,
): string {
  const name = host.includes(":") ? `[${host}]` : host;
  return `PostgreSQL at ${name}:${port}${database ? `/${database}` : ""}`;
}

/** People paste passwords without encoding them, so the credentials end at the first `@` before a location. */
function split(
  rest: string,
): { credentials: string; location: RegExpExecArray } {
  let at = -1;
  do {
    const location = LOCATION.exec(rest.slice(at + 1));
    // In `user:12?a=b@host`, the start is no host with a port.
    const query = location?.[5] ?? "";
    const isDoubtful = /@[^@&=]*[/?]/.test(query) ||
      location?.[4] === undefined && query.includes("@");
    if (location && !isDoubtful) {
      return { credentials: rest.slice(0, Math.max(0, at)), location };
    }
    at = rest.indexOf("@", at + 1);
  } while (at >= 0);
  if (/@[^@/]*,[^@]*$/.test(rest)) throw severalHosts();
  throw malformed(`it must have the form ${FORM}`);
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text; // It has a `%` that was not encoded.
  }
}

function severalHosts(): TypeError {
  return malformed(
    "it names several hosts; use the address that leads to the primary",
  );
}

function malformed(why: string): TypeError {
  return new TypeError(`Cannot use the URL of PostgreSQL: ${why}`);
}
