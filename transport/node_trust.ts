/**
 * The checks of a TLS connection of Node.js and Bun. Environment variables, options of
 * the runtime and other modules can change the defaults of `node:tls`, so this file sets all that
 * the check of the other end depends on.
 */
import type {
  ConnectionOptions,
  PeerCertificate,
  SecureContext,
  SecureContextOptions,
} from "node:tls";
import { isIp } from "./hosts.ts";
import type { StartTlsOptions } from "./socket_types.ts";

const tls = process.getBuiltinModule("node:tls");
/**
 * The class for certificates. Its name is in two parts, because programs search bundled pages for it to
 * find out whether they issue certificates. Pages contain this file, but never load it.
 */
const { [`${"X509"}Certificate` as const]: Certificate } = process
  .getBuiltinModule("node:crypto");

/** Versions and ciphers of both ends: those of Deno. */
export const PARAMETERS: SecureContextOptions = {
  // An operator may demand the newer version.
  minVersion: tls.DEFAULT_MIN_VERSION === "TLSv1.3" ? "TLSv1.3" : "TLSv1.2",
  maxVersion: "TLSv1.3",
  ciphers: [
    ...["TLS_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256"],
    "TLS_CHACHA20_POLY1305_SHA256",
    ...["ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-AES128-GCM-SHA256"],
    ...["ECDHE-RSA-AES256-GCM-SHA384", "ECDHE-RSA-AES128-GCM-SHA256"],
    ...["ECDHE-ECDSA-CHACHA20-POLY1305", "ECDHE-RSA-CHACHA20-POLY1305"],
  ].join(":"),
};

/** Returns options by which a dialled connection fails unless the other end is the right one. */
export function checksOf(
  { hostname, caCerts, isPrivate = false }: StartTlsOptions,
): ConnectionOptions {
  return {
    secureContext: contextFor(caCerts, isPrivate),
    rejectUnauthorized: true, // whatever NODE_TLS_REJECT_UNAUTHORIZED says
    checkServerIdentity: (_, certificate) => checkName(hostname, certificate),
  };
}

function checkName(
  hostname: string,
  { raw }: PeerCertificate,
): Error | undefined {
  const certificate = new Certificate(raw);
  const name = isIp(hostname)
    ? certificate.checkIP(hostname)
    : certificate.checkHost(hostname);
  if (name !== undefined) return;
  const { subjectAltName = "no name" } = certificate;
  return Object.assign(
    new Error(`"${hostname}" is not among its names: ${subjectAltName}`),
    { code: "ERR_TLS_CERT_ALTNAME_INVALID" },
  );
}

/**
 * The contexts that were used last, with and without the authorities of the runtime, of which there are
 * hundreds: creating such a context takes about 100 ms.
 */
const last = new Map<boolean, Trust>();

interface Trust {
  readonly ca: readonly string[];
  readonly context: SecureContext;
}

/**
 * @param isPrivate `true` to trust only these authorities, and not those of the runtime: a
 * company that inspects its traffic adds its own one there.
 */
function contextFor(
  caCerts: readonly string[],
  isPrivate: boolean,
): SecureContext {
  const ca = isPrivate ? caCerts : [...runtimeAuthorities(), ...caCerts];
  const known = last.get(isPrivate);
  const isKnown = known?.ca.length === ca.length &&
    known.ca.every((certificate, i) => certificate === ca[i]);
  if (known && isKnown) return known.context;
  const context = tls.createSecureContext({ ...PARAMETERS, ca: [...ca] });
  last.set(isPrivate, { ca, context });
  return context;
}

/** Returns the authorities that `node:tls` trusts by default, with those of NODE_EXTRA_CA_CERTS. */
function runtimeAuthorities(): readonly string[] {
  const trusted = tls.getCACertificates("default");
  const flags = [...process.execArgv, process.env.NODE_OPTIONS].join(" ");
  // These are missing in the default ones, although the runtime trusts them.
  return flags.includes("--use-openssl-ca")
    ? [...trusted, ...tls.getCACertificates("system")]
    : trusted;
}
