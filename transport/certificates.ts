/**
 * Credentials for a transport that can encrypt, with certificates that each node issues
 * itself. They are derived from the secret of its cluster or from its own keys, and need
 * no files and no tools.
 *
 * ```ts
 * import { secretCredentials } from "@devts/transport/certificates";
 * import { tcp } from "@devts/transport/tcp";
 * import { assertEquals } from "@std/assert";
 *
 * const secret = crypto.getRandomValues(new Uint8Array(32));
 * const credentials = (id: string) =>
 *   secretCredentials({
 *     id,
 *     cluster: "demo",
 *     secrets: () => Promise.resolve([secret]),
 *   });
 * const one = tcp().secure(credentials("one")); // speaks TLS from now on
 * const two = tcp().secure(credentials("two"));
 *
 * await using listener = await one.listen("tcp://127.0.0.1:0");
 * const [accepted, dialled] = await Promise.all([
 *   listener[Symbol.asyncIterator]().next(),
 *   two.connect(listener.address, { expect: "one" }),
 * ]);
 * assertEquals(dialled.carrier, "tls");
 * await Promise.all([dialled.close(), accepted.value?.close()]);
 * ```
 *
 * @module
 */
import {
  ANY,
  authorityName,
  DAY,
  ED25519,
  issueCertificate,
  type Issuer,
  issuerCertificate,
  nodeName,
  publicKey,
  SKEW,
  trustedCertificate,
} from "./x509.ts";
import {
  type Certificates,
  type Credentials,
  DOMAIN,
  serverName,
} from "./credentials.ts";

/** Maximum time between looks at the wall clock, which can jump, in ms. */
const CHECK_INTERVAL = 60_000;
/** Validity of a node's certificate in ms. */
const LIFETIME = 30 * DAY;
const PKCS8 = Uint8Array.of(
  ...[0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06],
  ...[0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20],
);

/** Options of both kinds of credentials. */
export interface NodeCredentialsOptions {
  /** Id of the node. */
  readonly id: string;
  /**
   * Calls `callback` after each change of the secrets or keys.
   *
   * @default {they never change}
   */
  readonly onChange?: (callback: () => unknown) => Disposable;
  /**
   * Validity of a certificate in ms. It is renewed after two thirds of that.
   *
   * @default {30 days}
   */
  readonly lifetime?: number;
}

/** Options of {@linkcode secretCredentials}. */
export interface SecretCredentialsOptions extends NodeCredentialsOptions {
  /** Name of the cluster. */
  readonly cluster: string;
  /**
   * Returns the secrets of the cluster. The first one issues the certificate; all are
   * trusted.
   */
  secrets(): Promise<readonly Uint8Array[]>;
}

/** A `CryptoKey`. Node.js has no global type of this name. */
export type WebCryptoKey = Awaited<
  ReturnType<typeof crypto.subtle.importKey>
>;

/** The two keys of a certificate, as Web Crypto objects. */
export interface CertificateKeys {
  /** Signs. */
  readonly privateKey: WebCryptoKey;
  /** The certificate contains it. */
  readonly publicKey: WebCryptoKey;
}

/** Options of {@linkcode keyCredentials}. */
export interface KeyCredentialsOptions extends NodeCredentialsOptions {
  /** Ed25519 keys of the node. */
  readonly keys: CertificateKeys;
  /**
   * Certificate of an authority for the node's key, as PEM: see
   * {@linkcode nodeCertificate}.
   *
   * @default {none: peers must trust the key itself}
   */
  readonly certificate?: string;
  /** Ids and Ed25519 public keys of trusted nodes. */
  readonly believed: readonly {
    readonly id: string;
    readonly key: Uint8Array;
  }[];
  /** Ed25519 public keys of trusted authorities. */
  readonly authorities: readonly Uint8Array[];
}

/**
 * Returns credentials that are derived from a secret. Whoever knows the secret can issue
 * a certificate for any node of the cluster, and nobody else can.
 *
 * Each node issues its own certificate with an Ed25519 key that is derived (HKDF) from
 * the secret and the name of the cluster.
 */
export function secretCredentials(
  options: SecretCredentialsOptions,
): Credentials {
  const { id, cluster, secrets } = options;
  return new NodeCredentials(options, async (lifetime, before) => {
    const issuers = await Promise.all(
      (await secrets()).map((secret) => issuerOf(secret, cluster)),
    );
    const [own, ...others] = issuers;
    if (own === undefined) throw new TypeError("There is no secret");
    const names = issuers.map(({ name }) => name);
    // Keep the certificate as long as it is valid: a listener has to restart for a new
    // one.
    const isKept = before?.issuers?.[0] === own.name &&
      before.issuers.every((name) => names.includes(name));
    // When a running node changes its secret, all nodes know the new one already.
    const signers = before === undefined ? others : [];
    const { cert, key, issuers: used } = isKept
      ? before
      : await issueTrustedByAll(id, [own, ...signers], lifetime);
    return {
      cert,
      key,
      ...(used && { issuers: used }),
      caCerts: await Promise.all(
        issuers.map(({ name, keys }) =>
          trustedCertificate(name, keys.publicKey)
        ),
      ),
    };
  });
}

/**
 * Returns credentials that are based on keys. Each node issues its own certificate with
 * its key, and others trust it only for the id of that node.
 */
export function keyCredentials(options: KeyCredentialsOptions): Credentials {
  const { id, keys, certificate, believed, authorities } = options;
  return new NodeCredentials(options, async (lifetime) => {
    const { cert, key } = await issueCertificate(
      id,
      { name: nodeName(id), keys },
      lifetime,
    );
    const nodes = believed.map(async ({ id, key }) =>
      trustedCertificate(nodeName(id), await publicKey(key), [
        serverName(id),
        ANY,
      ])
    );
    const others = authorities.map(async (key) =>
      trustedCertificate(authorityName(key), await publicKey(key))
    );
    return {
      cert: certificate === undefined ? cert : `${cert}\n${certificate}\n`,
      key,
      caCerts: await Promise.all([...nodes, ...others]),
    };
  });
}

/** Options of {@linkcode nodeCertificate}. */
export interface NodeCertificateOptions {
  /** Id of the node, the only one that it may issue certificates for. */
  readonly id: string;
  /** Ed25519 public key of the node. */
  readonly key: Uint8Array;
  /** Ed25519 keys of the authority. */
  readonly authority: CertificateKeys;
  /** Public key of the authority. */
  readonly authorityKey: Uint8Array;
  /** Start of the validity, in ms since 1970. */
  readonly from: number;
  /** End of the validity, in ms since 1970. */
  readonly until: number;
}

/**
 * Signs the key of a node and returns the certificate as PEM. Nodes that trust the
 * authority then trust the certificates that the node issues for its own id.
 */
export async function nodeCertificate(
  { id, key, authority, authorityKey, from, until }: NodeCertificateOptions,
): Promise<string> {
  return await issuerCertificate({
    issuer: { name: nodeName(id), publicKey: await publicKey(key) },
    signer: { name: authorityName(authorityKey), keys: authority },
    names: [serverName(id), ANY],
    from,
    until,
  });
}

/** Certificates, and the names of the issuers by which others trust the node's own. */
interface IssuedCertificates extends Certificates {
  readonly issuers?: readonly string[];
}

/** Issues certificates. `before` has the previous ones, if they need no renewal yet. */
type Make = (
  lifetime: number,
  before?: IssuedCertificates,
) => Promise<IssuedCertificates>;

/** Issues certificates on demand, and renews them before they expire. */
class NodeCredentials implements Credentials {
  readonly #lifetime: number;
  readonly #make: Make;
  readonly #source: NodeCredentialsOptions["onChange"];
  readonly #callbacks = new Set<() => unknown>();
  #made:
    | { readonly at: number; readonly what: Promise<IssuedCertificates> }
    | undefined;
  /** `true` if the secrets have changed since the last certificate. */
  #isOutdated = false;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #changes: Disposable | undefined;

  constructor(
    { lifetime = LIFETIME, onChange }: NodeCredentialsOptions,
    make: Make,
  ) {
    this.#lifetime = lifetime;
    this.#make = make;
    this.#source = onChange;
    // Without a listener, it is enough to issue a new certificate at the next dial.
    onChange?.(() => this.#isOutdated = true);
  }

  current(): Promise<Certificates> {
    const now = Date.now();
    const made = this.#made;
    const holds = made !== undefined && this.#isCurrent(made.at);
    if (holds && !this.#isOutdated) return made.what;
    this.#isOutdated = false;
    const what = this.#makeAfter(holds ? made.what : undefined);
    this.#made = { at: holds ? made.at : now, what };
    what.catch(() => this.#made = undefined);
    return what;
  }

  serverName(id?: string): string {
    return serverName(id);
  }

  onChange(callback: () => unknown): Disposable {
    const own = (): unknown => callback();
    this.#callbacks.add(own);
    if (this.#callbacks.size === 1) this.#watch();
    return {
      [Symbol.dispose]: (): void => {
        this.#callbacks.delete(own);
        if (this.#callbacks.size > 0) return;
        clearTimeout(this.#timer);
        this.#changes?.[Symbol.dispose]();
      },
    };
  }

  get #renewal(): number {
    return Math.max(1, this.#lifetime * 2 / 3);
  }

  /** Returns true if a certificate of this time is valid and needs no renewal. */
  #isCurrent(at: number): boolean {
    const age = Date.now() - at;
    return age < this.#renewal && age > -SKEW / 2;
  }

  /**
   * Renews the certificate in time, and reports changes. Runs while there are callbacks.
   */
  #watch(): void {
    this.#changes = this.#source?.(() => this.#notify());
    const interval = Math.min(this.#renewal / 10, CHECK_INTERVAL);
    let reported = this.#made?.at;
    const check = (): void => {
      this.#timer = setTimeout(check, interval);
      // A dial may have renewed the certificate, which the callbacks do not know.
      const at = this.#made?.at;
      if (at !== undefined && at === reported && this.#isCurrent(at)) return;
      this.current().catch(() => {}); // the callbacks get the same error
      reported = this.#made?.at;
      void this.#notify();
    };
    this.#timer = setTimeout(check, interval);
  }

  async #makeAfter(
    before: Promise<IssuedCertificates> | undefined,
  ): Promise<IssuedCertificates> {
    return this.#make(this.#lifetime, await before?.catch(() => undefined));
  }

  /** Calls the callbacks. Resolves once all of them have finished. */
  async #notify(): Promise<void> {
    await Promise.all([...this.#callbacks].map((callback) => callback()));
  }
}

/** Derives the issuer of a secret in a cluster. */
async function issuerOf(secret: Uint8Array, cluster: string): Promise<Issuer> {
  const root = await crypto.subtle.importKey(
    "raw",
    new Uint8Array(secret),
    "HKDF",
    false,
    ["deriveBits"],
  );
  const bits = await crypto.subtle.deriveBits(
    {
      name: "HKDF",
      hash: "SHA-256",
      salt: new Uint8Array(0),
      info: new TextEncoder().encode(`devts/1 tls-ca ${cluster}`),
    },
    root,
    256,
  );
  const seed = new Uint8Array(bits);
  const pkcs8 = new Uint8Array([...PKCS8, ...seed]);
  const open = await crypto.subtle.importKey("pkcs8", pkcs8, ED25519, true, [
    "sign",
  ]);
  const { x = "" } = await crypto.subtle.exportKey("jwk", open);
  const key = Uint8Array.fromBase64(x, { alphabet: "base64url" });
  return {
    name: authorityName(key),
    keys: { privateKey: open, publicKey: await publicKey(key) },
  };
}

/**
 * Issues a certificate by the first issuer, and adds one for that issuer by each other one.
 * Nodes that know any of the secrets then trust it, as rolling restarts with a new secret
 * need it.
 */
async function issueTrustedByAll(
  id: string,
  [own, ...others]: readonly [Issuer, ...Issuer[]],
  lifetime: number,
): Promise<{ cert: string; key: string; issuers: readonly string[] }> {
  const { cert, key } = await issueCertificate(id, own, lifetime);
  const now = Date.now();
  const issue = ({ name, keys }: Issuer, signer: Issuer): Promise<string> =>
    issuerCertificate({
      issuer: { name, publicKey: keys.publicKey },
      signer,
      names: [DOMAIN],
      from: now - SKEW,
      until: now + lifetime,
    });
  const chain: Promise<string>[] = [];
  let issuer = own;
  for (const signer of others) {
    chain.push(issue(own, signer));
    // Node.js uses only the first certificate of each issuer: these lead on to the last one.
    if (issuer !== own) chain.push(issue(issuer, signer));
    issuer = signer;
  }
  return {
    cert: [cert, ...await Promise.all(chain)].join("\n"),
    key,
    issuers: [own, ...others].map(({ name }) => name),
  };
}
