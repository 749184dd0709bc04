/** Completes a URL with the `PG…` environment variables, in the order of libpq. */
import { isIP } from "node:net";
import { join } from "node:path";
import process from "node:process";
import { quoted } from "@devts/node/internal";
import { ConfigurationError } from "./failures.ts";
import {
  APPLIED,
  isMisspelled,
  isUnreadTuning,
  type Parameter,
  shownName,
  type SslMode,
  sslModeOf,
} from "./parameters.ts";
import { isPort, type Target } from "./url.ts";

/** Environment variables. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** The settings of a connection. */
export interface Settings {
  /** The address to dial: a name, an IP address, or the folder of a socket. */
  readonly address: string;
  /** The name that the certificate of the server must have. */
  readonly host: string;
  readonly port: number;
  readonly password: Target["password"];
  readonly sslMode: SslMode;
  /** `true` if a connection may go without TLS after TLS has failed, and not only if the server has none. */
  readonly mayDowngrade: boolean;
  /** The folder in which libpq looks for certificates by default. */
  readonly folder: string | undefined;
  /** The values of the URL, or else of the environment. None is empty. */
  readonly values: { readonly [name in Parameter]?: string };
}

/** @throws {ConfigurationError} If devts cannot do what the URL or the environment asks for. */
export function settingsOf(
  target: Target,
  environment: Environment,
): Settings {
  const values = valuesOf(target, environment);
  const { hostaddr, host = hostaddr ?? "localhost", port = "5432" } = values;
  if (!isPort(port)) {
    throw new ConfigurationError("PGPORT must be a number from 1 to 65535");
  }
  if (hostaddr && !isIP(hostaddr)) {
    throw new ConfigurationError("`hostaddr` must be an IP address");
  }
  const address = hostaddr ?? host;
  const sslMode = modeOf(target, values);
  const [home, folder] = process.platform === "win32"
    ? [environment.APPDATA, "postgresql"]
    : [environment.HOME, ".postgresql"];
  return {
    address,
    host,
    port: Number(port),
    password: target.password ?? values.password,
    sslMode: address.startsWith("/") ? "disable" : sslMode,
    mayDowngrade: !target.parameters.get("sslrootcert"),
    folder: home ? join(home, folder) : undefined,
    values,
  };
}

function valuesOf(
  { parameters, host, port, user, database }: Target,
  environment: Environment,
): Settings["values"] {
  const misspelled = [...parameters.keys()].find(isMisspelled);
  if (misspelled !== undefined) {
    throw new ConfigurationError(
      `its URL has the unknown parameter ${
        shownName(parameters, misspelled)
      }. Correct its name, as in sslmode=verify-full, or remove it`,
    );
  }
  const given = new Map<string, string | undefined>([
    ...parameters,
    ["host", host],
    ["port", port?.toString()],
    ["user", user],
    ["dbname", database],
  ]);
  const values: Record<string, string> = {};
  for (const [name, [variable, allowed]] of Object.entries(APPLIED)) {
    const own = given.get(name);
    const value = own ?? (variable && environment[variable]);
    if (!value || own !== undefined && isUnreadTuning(name, own)) continue;
    values[name] = value;
    if (allowed?.test(value) !== false) continue;
    throw new ConfigurationError(
      `devts cannot honour ${own ? `the parameter ${name}` : variable}=${
        quoted(value)
      }. Correct or remove it, or pass postgres() a client that supports it`,
    );
  }
  return values;
}

function modeOf({ sslMode }: Target, values: Settings["values"]): SslMode {
  const { sslmode, requiressl, sslrootcert } = values;
  const isSystem = sslrootcert === "system";
  const mode = sslMode ?? sslModeOf(
    sslmode ?? (requiressl?.startsWith("1") ? "require" : "prefer"),
  );
  if (mode === undefined) {
    throw new ConfigurationError(
      "PGSSLMODE must be disable, prefer, require, verify-ca or verify-full",
    );
  }
  const demand = isSystem
    ? "sslrootcert=system"
    : values.channel_binding === "require"
    ? "channel_binding=require"
    : values.sslnegotiation === "direct"
    ? "sslnegotiation=direct"
    : null;
  if (demand === null) return mode;
  if (mode === "disable") {
    throw new ConfigurationError(
      `${demand} needs TLS, which sslmode=disable turns off. Remove one of them`,
    );
  }
  // Anybody gets a certificate from a public authority, so only its name proves something.
  if (isSystem) return "verify-full";
  return mode === "prefer" ? "require" : mode;
}
