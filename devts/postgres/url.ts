/** Reads connection URLs as providers print them. No message of this file contains a password. */
import { isKnown, type SslMode, sslModeOf } from "./parameters.ts";

/** The parts of a URL. Missing ones come from the `PG…` environment variables. */
export interface Target {
  readonly host?: string;
  readonly port?: number;
  readonly user?: string;
  readonly password?: string | (() => string | PromiseLike<string>);
  readonly database?: string;
  readonly sslMode?: SslMode;
  /** All parameters of the query. */
  readonly parameters: ReadonlyMap<string, string>;
}

const FORM = "postgres://USER:PASSWORD@HOST:5432/DATABASE";
const SCHEME = /^(?:jdbc:)?postgres(?:ql)?(?:\+\w+)?:\/\//i;
/** Matches what follows the credentials: host, port, database and query. */
const LOCATION =
  /^(?:\[([\da-f:.]+)\]|([^:/?#@[\]\s]*))(?::(\d*))?(?:\/([^?#]*))?(?:\?((?:[^=@#]*=.*)?))?$/is;

/** Matches a password in another part, which messages would show, as in `/shop;password=…`. */
const STRAY_PASSWORD = /[;&?,\s](?:password|pwd)\s*=/i;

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
      const name = decoded(key).toLowerCase();
      return [name, decoded(spaced(name, value.join("=")))];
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
  const shown = [
    texts.host,
    texts.user,
    texts.database,
    ...[...parameters].filter(([name]) => !name.endsWith("password")).map((
      pair,
    ) => pair.join("=")),
  ];
  if (shown.some((text) => STRAY_PASSWORD.test(text))) {
    throw malformed("its parameters must follow a ?, with & between them");
  }
  if (texts.host.includes(",")) throw severalHosts();
  const number = part("port", port);
  if (number !== "" && !isPort(number)) {
    throw malformed("its port must be a number from 1 to 65535");
  }
  const mode = modeIn(parameters);
  return {
    ...Object.fromEntries(Object.entries(texts).filter(([, text]) => text)),
    ...number !== "" && { port: Number(number) },
    ...mode !== undefined && { sslMode: mode },
    parameters,
  };
}

/** Returns true if a string is the number of a port. */
export function isPort(text: string): boolean {
  return /^\d+$/.test(text) && +text > 0 && +text < 65_536;
}

/** Returns the mode that a query asks for. Of several ways to say it, the ones that demand TLS win. */
function modeIn(parameters: ReadonlyMap<string, string>): SslMode | undefined {
  const [mode, ssl] = ["sslmode", "ssl"].map((name) => {
    const text = parameters.get(name);
    if (text === undefined) return undefined;
    const mode = sslModeOf(text);
    if (mode) return mode;
    throw malformed(
      `its ${name} must be disable, prefer, require, verify-ca or verify-full`,
    );
  });
  if (parameters.get("sslaccept") === "strict") return "verify-full";
  const isLax = (one?: SslMode): boolean =>
    one === undefined || one === "disable" || one === "prefer";
  const needsTls = !isLax(ssl) || parameters.get("requiressl")?.startsWith("1");
  const given = mode ?? ssl;
  return needsTls && isLax(given) ? "require" : given;
}

/** `URLSearchParams` writes spaces as `+`, which libpq leaves alone. In `options`, one after `-c` can mean nothing else. */
function spaced(name: string, value: string): string {
  const isForm = name === "options" && /^\+*-c\+|\+-[-c]/.test(value) &&
    !/ |%20/.test(value);
  return isForm ? value.replaceAll("+", " ") : value;
}

/** Names a database for messages. */
export function titleOf(
  { host = "localhost", port = 5432, database }: Omit<Target, "parameters">,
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
    if (location && !isInPassword(location, at >= 0)) {
      return { credentials: rest.slice(0, Math.max(0, at)), location };
    }
    at = rest.indexOf("@", at + 1);
  } while (at >= 0);
  if (/@[^@/]*,[^@]*$/.test(rest)) throw severalHosts();
  throw malformed(`it must have the form ${FORM}`);
}

/** Returns true if what looks like a location with an `@` is the rest of a password, as in `user:12?a=b@host`. */
function isInPassword(
  [, , , port, database, query = ""]: RegExpExecArray,
  hasCredentials: boolean,
): boolean {
  if (database?.includes("@")) {
    return !hasCredentials || !port || /[:/]/.test(database);
  }
  if (!query.includes("@")) return false;
  const names = query.slice(0, query.indexOf("@")).split("&")
    .filter((pair) => pair.includes("="))
    .map((pair) => decoded(pair.slice(0, pair.indexOf("="))).toLowerCase());
  if (names.some(isKnown)) return false;
  if (database === undefined) return true;
  return /@[^@&=]*[/?]/.test(query) &&
    !/^[a-z_][\w.-]{2,}$/.test(names[0] ?? "");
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
