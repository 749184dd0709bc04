/** The options of TLS, with the meaning that `sslmode` and the files of certificates have in libpq. */
import { createPrivateKey } from "node:crypto";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { isIP } from "node:net";
import { join } from "node:path";
import type { ConnectionOptions } from "node:tls";
import { ConfigurationError, messageOf } from "./failures.ts";
import type { Settings } from "./settings.ts";

/** Resolves to the options of the next connection. It reads the files again, as certificates are renewed. */
export async function tlsOptionsOf(
  settings: Settings,
): Promise<ConnectionOptions> {
  const { host, sslMode, values } = settings;
  const root = values.sslrootcert === "system"
    ? undefined
    : await readPem(settings, "sslrootcert", "root.crt");
  if (root && usualPath(settings, "root.crl")) {
    throw new ConfigurationError(
      "devts cannot check the revoked certificates in ~/.postgresql/root.crl. Remove that file, or pass postgres() a client that checks them",
    );
  }
  // Without a root, libpq refuses these modes. The authorities of the runtime serve only with a check of the name.
  const checksName = sslMode === "verify-full" ||
    sslMode === "verify-ca" && !root;
  const isOnly = (name: keyof typeof values, version: string): boolean =>
    values[name]?.endsWith(version) === true;
  return {
    host,
    ...!isIP(host) && { servername: host },
    ...root && { ca: root },
    ...values.sslcertmode !== "disable" && await identityOf(settings),
    ...isOnly("ssl_min_protocol_version", "1.3") && { minVersion: "TLSv1.3" },
    ...isOnly("ssl_max_protocol_version", "1.2") && { maxVersion: "TLSv1.2" },
    rejectUnauthorized: checksName || root !== undefined,
    ...!checksName && { checkServerIdentity: () => undefined },
  };
}

/** Resolves to the certificate of the client and its key, if there is one. */
async function identityOf(
  settings: Settings,
): Promise<ConnectionOptions> {
  const cert = await readPem(settings, "sslcert", "postgresql.crt");
  const pem = cert && await readPem(settings, "sslkey", "postgresql.key");
  if (!cert) return {};
  if (!pem) {
    throw new ConfigurationError(
      "the certificate of the client has no key. Pass `sslkey`; the certificate of the provider belongs in `sslrootcert`",
    );
  }
  if (!pem.includes("ENCRYPTED")) return { cert, key: pem };
  try {
    const key = createPrivateKey({
      key: pem,
      passphrase: settings.values.sslpassword ?? "",
    });
    return { cert, key: String(key.export({ type: "pkcs8", format: "pem" })) };
  } catch (cause) {
    throw new ConfigurationError(
      "the key of the client cannot be decrypted. Check `sslpassword`",
      { cause },
    );
  }
}

/** Reads the file that a parameter names, or else that of libpq in the home folder. */
async function readPem(
  settings: Settings,
  parameter: "sslrootcert" | "sslcert" | "sslkey",
  usual: string,
): Promise<string | undefined> {
  const path = settings.values[parameter] ?? usualPath(settings, usual);
  if (path === undefined) return undefined;
  let why = "it has no PEM";
  try {
    const text = await readFile(path, "utf8");
    if (text.includes("-----BEGIN ")) return text;
  } catch (error) {
    why = messageOf(error);
  }
  throw new ConfigurationError(
    `the file "${path}" of \`${parameter}\` cannot be read: ${why}`,
  );
}

/** Returns the path of a file in which libpq looks by default, if it exists. */
function usualPath({ folder }: Settings, name: string): string | undefined {
  if (folder === undefined) return undefined;
  const path = join(folder, name);
  // Deno would ask for a permission that most applications do not need.
  const mayRead = typeof Deno === "undefined" ||
    Deno.permissions.querySync({ name: "read", path }).state === "granted";
  return mayRead && existsSync(path) ? path : undefined;
}
