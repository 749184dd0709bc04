/** The parameters of libpq. Each is applied, or refused if ignoring it would be unsafe, or named in a warning. */
import { quoted } from "@devts/node/internal";

/** How a connection is encrypted, as in libpq. */
export type SslMode =
  | "disable"
  | "prefer"
  | "require"
  | "verify-ca"
  | "verify-full";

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

/** A parameter that is applied: its environment variable, and the values that devts can honour. */
type Applied = readonly [variable: string | null, values?: RegExp];

const TLS_VERSION = /^TLSv1(?:\.[123])?$/i;
const NONE = /^$/;

/** The parameters that are applied, by name. */
export const APPLIED = {
  "host": ["PGHOST", /^[^,]*$/],
  "hostaddr": ["PGHOSTADDR", /^[\da-f:.]+$/i],
  "port": ["PGPORT", /^\d+$/],
  "dbname": ["PGDATABASE"],
  "user": ["PGUSER"],
  "password": ["PGPASSWORD"],
  "options": ["PGOPTIONS"],
  "application_name": ["PGAPPNAME"],
  "fallback_application_name": [null],
  "connect_timeout": ["PGCONNECT_TIMEOUT", /^-?\d+$/],
  "keepalives": [null, /^\d+$/],
  "keepalives_idle": [null, /^\d+$/],
  "sslmode": ["PGSSLMODE"],
  "ssl": [null],
  "requiressl": ["PGREQUIRESSL"],
  "sslaccept": [null, /^(?:strict|accept_invalid_certs)$/],
  "sslrootcert": ["PGSSLROOTCERT"],
  "sslcert": ["PGSSLCERT"],
  "sslkey": ["PGSSLKEY"],
  "sslpassword": [null],
  "sslcertmode": ["PGSSLCERTMODE", /^(?:allow|disable)$/],
  "sslnegotiation": ["PGSSLNEGOTIATION", /^(?:postgres|direct)$/],
  "ssl_min_protocol_version": ["PGSSLMINPROTOCOLVERSION", TLS_VERSION],
  "ssl_max_protocol_version": ["PGSSLMAXPROTOCOLVERSION", /^TLSv1\.[23]$/i],
  "channel_binding": ["PGCHANNELBINDING", /^(?:disable|prefer|require)$/],
  "require_auth": [
    "PGREQUIREAUTH",
    /^(!?)(?:(?:password|md5|gss|sspi|scram-sha-256|oauth|none)(?:,\1(?=.)|$))+$/,
  ],
  "gssencmode": ["PGGSSENCMODE", /^(?:disable|prefer)$/],
  // The schema refuses replicas.
  "target_session_attrs": [
    "PGTARGETSESSIONATTRS",
    /^(?:any|read-write|primary|prefer-standby)$/,
  ],
  "replication": [null, /^(?:0|off|false|no)$/],
  "service": ["PGSERVICE", NONE],
  "requirepeer": ["PGREQUIREPEER", NONE],
  // Not every runtime checks lists of revoked certificates.
  "sslcrl": ["PGSSLCRL", NONE],
  "sslcrldir": ["PGSSLCRLDIR", NONE],
} as const satisfies Record<string, Applied>;

/** The name of a parameter that is applied. */
export type Parameter = keyof typeof APPLIED;

/** Matches the applied parameters that protect nothing. Other drivers write them differently, as in `10s`. */
const TUNING = /^(?:connect_timeout|keepalives)/;

/** Returns true for a value that is ignored, as devts cannot read it and needs none. */
export function isUnreadTuning(name: string, value: string): boolean {
  const applied: Readonly<Record<string, Applied>> = APPLIED;
  return TUNING.test(name) && applied[name]?.[1]?.test(value) === false;
}

/** Parameters of libpq and of other drivers that protect nothing, with the values that say what devts does anyway. */
const IGNORED: ReadonlyMap<string, RegExp> = new Map([
  ["client_encoding", /^(?:utf-?8|unicode)$/i],
  ["sslsni", /^1$/],
  ["sslcompression", /^0$/],
  ["load_balance_hosts", /^disable$/],
  ["uselibpqcompat", /^true$/],
  ["pgbouncer", /^true$/],
  ...["passfile", "sslkeylogfile", "sslfactory", "schema"]
    .map((name) => [name, NONE] as const),
]);

/** Returns the mode with a name, also one that other drivers use. */
export function sslModeOf(text: string): SslMode | undefined {
  return SSL_MODES.get(text.toLowerCase());
}

/** Returns true if a name is that of a parameter. */
export function isKnown(name: string): boolean {
  return Object.hasOwn(APPLIED, name) || IGNORED.has(name);
}

/** Returns true if an unknown parameter looks like a demand for protection, such as `ssl-mode`. */
export function isMisspelled(name: string): boolean {
  return !isKnown(name) && /ssl|tls|cert|^channel|^require/.test(name);
}

/** Returns the name of a parameter for a message. An unknown one after a password may be the rest of that. */
export function shownName(
  parameters: ReadonlyMap<string, string>,
  name: string,
): string {
  const names = [...parameters.keys()];
  const followsPassword = names.slice(0, names.indexOf(name))
    .some((one) => one.endsWith("password"));
  return followsPassword && !isKnown(name)
    ? "[one after the password; write & in a password as %26]"
    : quoted(name);
}

/** Returns the warnings about the parameters of a URL that have no effect. */
export function warningsOf(
  parameters: ReadonlyMap<string, string>,
  schema: string,
): string[] {
  const ignored = [...parameters].filter(([name, value]) =>
    isUnreadTuning(name, value) ||
    !Object.hasOwn(APPLIED, name) && !isMisspelled(name) && name !== "schema" &&
      !IGNORED.get(name)?.test(value)
  ).map(([name]) => shownName(parameters, name));
  const warnings: string[] = [];
  if (ignored.length > 0) {
    warnings.push(
      `postgres() ignores these parameters of its URL: ${ignored.join(", ")}`,
    );
  }
  const named = parameters.get("schema") ?? schema;
  if (named !== schema) {
    warnings.push(
      `postgres() ignores the parameter schema=${
        quoted(named)
      } of its URL, and uses the schema "${schema}". Environments that differ only in that parameter share their jobs and objects: give each its own option \`schema\``,
    );
  }
  return warnings;
}
