/**
 * A custom transport, "STCP": TCP with TLS. It implements the interface `Transport`, and
 * the chat runs on it unchanged.
 *
 * ```sh
 * deno run --allow-net=127.0.0.1 --allow-write=stcp.pem examples/layers/own_transport.ts --name ada       # prints its cluster port
 * deno run --allow-net=127.0.0.1 --allow-read=stcp.pem --allow-write=stcp.pem examples/layers/own_transport.ts 7946 --name bob  # joins there
 * ```
 *
 * The first program creates a certificate and stores it with its key in a file, which the
 * others read. Without the file, nobody can read the traffic or impersonate an entry node.
 * But anybody can join, because the dialling side shows no certificate.
 *
 * In a project of your own, it needs `npm install @peculiar/x509 reflect-metadata`.
 *
 * @module
 */
import {
  type Address,
  type Connection,
  ConnectionError,
  type ConnectOptions,
  frame,
  type Listener,
  type Transport,
} from "@devts/devts/transport";
// `@peculiar/x509` needs this polyfill before it loads.
import "reflect-metadata";
import {
  cryptoProvider,
  PemConverter,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from "@peculiar/x509";
import type { Arguments, Usage } from "../lib/arguments.ts";
import { run } from "../lib/program.ts";
import { CHAT_USAGE, runChat } from "../events/chat.ts";

/** The name in the certificate. All nodes share it, so it is not the name of a host. */
const NAME = "stcp.internal";
/** Validity of a certificate, in ms. */
const VALIDITY = 30 * 24 * 3_600_000;
/** Delay before accepting again after an error, and maximum silence while closing, in ms. */
const PAUSE = 100;

/**
 * Creates the transport. Its addresses are `stcp://host:port`.
 *
 * @param pem The certificate and its private key, the same on every node.
 */
export function stcp(pem: string): Transport {
  return {
    schemes: ["stcp"],
    connect: (address, options) => connect(address, pem, options),
    // deno-lint-ignore require-await -- errors must reject, as the interface says
    listen: async (address) => listen(address, pem),
  };
}

async function connect(
  address: Address,
  pem: string,
  { signal }: ConnectOptions = {},
): Promise<Connection> {
  const target = parse(address);
  signal?.throwIfAborted();
  try {
    const tcp = await Deno.connect({ ...target, ...signal && { signal } });
    // The node combines messages itself, so each write should leave at once.
    tcp.setNoDelay(true);
    // The TLS handshake happens with the first message, so a peer that stalls it does not
    // block other dials. The node limits its time.
    const conn = await Deno.startTls(tcp, { hostname: NAME, caCerts: [pem] });
    if (!signal?.aborted) return open(conn, address);
    conn.close();
    throw signal.reason;
  } catch (cause) {
    signal?.throwIfAborted();
    throw new ConnectionError(
      `Cannot connect to "${address}": ${reasonOf(cause)}`,
      { cause },
    );
  }
}

function listen(address: Address, pem: string): Listener {
  const target = parse(address);
  try {
    return new StcpListener(
      target.hostname,
      Deno.listenTls({ ...target, cert: pem, key: pem }),
    );
  } catch (cause) {
    throw new ConnectionError(
      `Cannot listen on "${address}": ${reasonOf(cause)}`,
      { cause },
    );
  }
}

class StcpListener implements Listener {
  readonly address: Address;
  readonly #listener: Deno.TlsListener;
  #closed = false;

  constructor(hostname: string, listener: Deno.TlsListener) {
    this.address = format(hostname, listener.addr.port);
    this.#listener = listener;
  }

  // deno-lint-ignore require-await -- the interface returns a promise
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#listener.close();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Connection> {
    while (!this.#closed) {
      try {
        const conn = await this.#listener.accept();
        const { hostname, port } = conn.remoteAddr;
        yield open(conn, format(hostname, port));
      } catch {
        // The listener has closed, or there are no free file descriptors for now.
        if (!this.#closed) {
          await new Promise((resolve) => setTimeout(resolve, PAUSE));
        }
      }
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** `frame` turns a byte stream into messages, with limits and back-pressure. */
function open(conn: Deno.TlsConn, remote: Address): Connection {
  return frame(
    {
      read: (buffer) => conn.read(buffer),
      write: (bytes) => conn.write(bytes),
      close: (reason) => reason === undefined ? finish(conn) : conn.close(),
    },
    { remote },
  );
}

/**
 * Ends the sending direction, and reads until the other side is silent. Closing a TCP
 * connection with unread bytes would reset it, and data in transit would be lost.
 */
async function finish(conn: Deno.TlsConn): Promise<void> {
  try {
    await conn.closeWrite();
    const ignored = new Uint8Array(16_384);
    while (await readUnlessQuiet(conn, ignored) !== null);
  } catch {
    // The connection broke or was silent, so there is nothing to wait for.
  }
  closeQuietly(conn);
}

async function readUnlessQuiet(
  conn: Deno.Conn,
  buffer: Uint8Array,
): Promise<number | null> {
  const timer = setTimeout(() => closeQuietly(conn), PAUSE);
  try {
    return await conn.read(buffer);
  } finally {
    clearTimeout(timer);
  }
}

function closeQuietly(conn: Deno.Conn | undefined): void {
  try {
    conn?.close();
  } catch {
    // The connection is closed.
  }
}

function parse(address: Address): { hostname: string; port: number } {
  const [, host, port] =
    /^stcp:\/\/([\w.-]+|\[[\da-f:.]+\]):(\d{1,5})$/i.exec(address) ?? [];
  if (host === undefined || !(Number(port) < 2 ** 16)) {
    throw new TypeError(
      `Cannot use the address "${address}": the form is "stcp://127.0.0.1:7946"`,
    );
  }
  return { hostname: host.replace(/^\[|\]$/g, ""), port: Number(port) };
}

function format(hostname: string, port: number): Address {
  return `stcp://${
    hostname.includes(":") ? `[${hostname}]` : hostname
  }:${port}`;
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Creates a self-signed certificate and its private key, as PEM. */
export async function createCertificate(): Promise<string> {
  cryptoProvider.set(crypto);
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const keys = await crypto.subtle.generateKey(algorithm, true, [
    "sign",
    "verify",
  ]);
  const now = Date.now();
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: `CN=${NAME}`,
    // Clocks differ, so the certificate starts in the past.
    notBefore: new Date(now - 3_600_000),
    notAfter: new Date(now + VALIDITY),
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      new SubjectAlternativeNameExtension([{ type: "dns", value: NAME }]),
    ],
  });
  const key = await crypto.subtle.exportKey("pkcs8", keys.privateKey);
  return `${certificate.toString("pem")}\n${
    PemConverter.encode(key, "PRIVATE KEY")
  }\n`;
}

/** Returns the certificate in a file. The first program creates it. */
export async function certificateIn(file: string): Promise<string> {
  try {
    const pem = await createCertificate();
    // Only the owner may read the file, because it contains the private key.
    await Deno.writeTextFile(file, pem, { createNew: true, mode: 0o600 });
    return pem;
  } catch (error) {
    if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
    return await Deno.readTextFile(file);
  }
}

const USAGE: Usage = {
  ...CHAT_USAGE,
  synopsis: "layers/own_transport.ts [cluster port]",
  permissions:
    "--allow-net=127.0.0.1 --allow-read=stcp.pem --allow-write=stcp.pem",
  about: `${CHAT_USAGE.about}\nIt uses a custom transport: TCP with TLS.`,
  options: {
    ...CHAT_USAGE.options,
    certificate: {
      value: "FILE",
      help: 'the shared certificate; "stcp.pem" if left out',
    },
  },
};

async function main(args: Arguments): Promise<void> {
  const pem = await certificateIn(args.values.get("certificate") ?? "stcp.pem");
  await runChat(args, { transport: stcp(pem) });
}

if (import.meta.main) await run(USAGE, main);
