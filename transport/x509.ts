/** Issues X.509 certificates with Ed25519 keys: those of nodes, and those that sign them. */
// `@peculiar/x509` needs this polyfill before it loads.
import "reflect-metadata";
import {
  BasicConstraintsExtension,
  cryptoProvider,
  Extension,
  KeyUsageFlags,
  KeyUsagesExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { DOMAIN, hex, serverName } from "./credentials.ts";

/** A day in ms. */
export const DAY = 86_400_000;
/** Maximum difference between clocks in ms. */
export const SKEW: number = DAY;
/** Validity of trusted certificates, which never expire. */
const ALWAYS = { from: 0, until: 253_370_764_800_000 };
/** Name of the algorithm of all keys. */
export const ED25519 = "Ed25519";
/** Name in the certificate of every node, for dialling without an id. */
export const ANY: string = serverName();
const NAME_CONSTRAINTS = "2.5.29.30";

cryptoProvider.set(crypto);

/** Name and keys that sign certificates. */
export interface Issuer {
  readonly name: string;
  readonly keys: CryptoKeyPair;
}

/** Issues a certificate for a node and a new key. Returns both as PEM. */
export async function issueCertificate(
  id: string,
  issuer: Issuer,
  lifetime: number,
): Promise<{ cert: string; key: string }> {
  const keys = await newKeys();
  const now = Date.now();
  const leaf = await X509CertificateGenerator.create({
    subject: `${nodeName(id)}, OU=channel`,
    issuer: issuer.name,
    notBefore: new Date(now - SKEW),
    notAfter: new Date(now + lifetime),
    publicKey: keys.publicKey,
    signingKey: issuer.keys.privateKey,
    signingAlgorithm: { name: ED25519 },
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new SubjectAlternativeNameExtension([
        { type: "dns", value: serverName(id) },
        { type: "dns", value: ANY },
      ]),
    ],
  });
  const key = await crypto.subtle.exportKey("pkcs8", keys.privateKey);
  return {
    cert: leaf.toString("pem"),
    key: PemConverter.encode(key, "PRIVATE KEY"),
  };
}

/**
 * Issues a certificate for an issuer, as PEM. The issuer may then issue certificates for
 * these names and their subdomains.
 */
export async function issuerCertificate(
  { issuer, signer, names, from, until }: {
    readonly issuer: { readonly name: string; readonly publicKey: CryptoKey };
    readonly signer: Issuer;
    readonly names: readonly string[];
    /** Start of the validity, in ms since 1970. */
    readonly from: number;
    /** End of the validity, in ms since 1970. */
    readonly until: number;
  },
): Promise<string> {
  const certificate = await X509CertificateGenerator.create({
    subject: issuer.name,
    issuer: signer.name,
    notBefore: new Date(from),
    notAfter: new Date(until),
    publicKey: issuer.publicKey,
    signingKey: signer.keys.privateKey,
    signingAlgorithm: { name: ED25519 },
    extensions: issuing(names),
  });
  return certificate.toString("pem");
}

/**
 * Returns a certificate that makes peers trust a key. Only its name, key and constraints
 * matter for a trusted certificate (RFC 5280 §6.1.1), so any key may sign it.
 */
export async function trustedCertificate(
  name: string,
  publicKey: CryptoKey,
  names: readonly string[] = [DOMAIN],
): Promise<string> {
  return await issuerCertificate({
    issuer: { name, publicKey },
    signer: { name, keys: await newKeys() },
    names,
    ...ALWAYS,
  });
}

/** Imports an Ed25519 public key. */
export function publicKey(key: Uint8Array): Promise<CryptoKey> {
  return crypto.subtle.importKey("raw", new Uint8Array(key), ED25519, true, [
    "verify",
  ]);
}

/** Returns the name of an authority in certificates. */
export function authorityName(key: Uint8Array): string {
  return `CN=${hex(key)}, O=devts authority`;
}

/** Returns the name of a node in certificates. */
export function nodeName(id: string): string {
  return `CN=${hex(id).slice(0, 64)}, O=devts node`;
}

async function newKeys(): Promise<CryptoKeyPair> {
  const keys = await crypto.subtle.generateKey(ED25519, true, [
    "sign",
    "verify",
  ]);
  if ("privateKey" in keys) return keys;
  throw new TypeError("There is no key pair");
}

/** Returns the extensions of an issuer, restricted to these names and their subdomains. */
function issuing(names: readonly string[]): Extension[] {
  return [
    new BasicConstraintsExtension(true, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.keyCertSign, true),
    new Extension(NAME_CONSTRAINTS, true, nameConstraints(names)),
  ];
}

/** Encodes `NameConstraints` (RFC 5280 §4.2.1.10) that permit these DNS names. */
function nameConstraints(names: readonly string[]): Uint8Array<ArrayBuffer> {
  const subtrees = names.flatMap((name) =>
    der(0x30, der(0x82, [...new TextEncoder().encode(name)]))
  );
  return new Uint8Array(der(0x30, der(0xa0, subtrees)));
}

/** Encodes a DER value: tag, length, content. */
function der(tag: number, value: readonly number[]): number[] {
  const { length } = value;
  if (length < 0x80) return [tag, length, ...value];
  return [tag, 0x82, length >> 8, length & 0xff, ...value];
}
