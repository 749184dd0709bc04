/** Tests that the sockets of `node:net` behave as those of Deno, for which the transports are written. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { Server } from "node:net";
import { createSecureContext } from "node:tls";
import { createCertificate } from "./_certificate.ts";
import { NodeConn } from "./node_conn.ts";
import { nodeSockets } from "./node_sockets.ts";
import { acceptNodeTls } from "./node_tls.ts";
import type {
  SocketConn,
  Sockets,
  TcpConn,
  TcpListening,
} from "./socket_types.ts";

const IMPLEMENTATIONS: readonly (readonly [string, Sockets])[] = [
  ["Deno", Deno],
  ["node:net", nodeSockets],
];
const ALPN = "test";
const { cert, key } = await createCertificate("node.internal");

for (const [name, sockets] of IMPLEMENTATIONS) {
  Deno.test(`sockets of ${name} send in one direction after the other one has ended`, async () => {
    await using pair = await connect(sockets);
    const { dialled, accepted } = pair;
    dialled.setNoDelay(true);
    assertEquals(dialled.remoteAddr.port, accepted.localAddr.port);
    assertEquals(accepted.remoteAddr.port, dialled.localAddr.port);
    await dialled.write(new Uint8Array([1, 2, 3]));
    await dialled.closeWrite();
    assertEquals(await readAll(accepted, 2), [1, 2, 3]);
    await accepted.write(new Uint8Array([4]));
    await accepted.closeWrite();
    assertEquals(await readAll(dialled, 2), [4]);
  });

  Deno.test(`sockets of ${name} stop a sender whose data nobody reads`, async () => {
    await using pair = await connect(sockets);
    const { dialled, accepted } = pair;
    const total = 32 * 1024 * 1024;
    let isWritten = false;
    const writing = writeAll(dialled, new Uint8Array(total))
      .then(() => isWritten = true);
    const buffer = new Uint8Array(64 * 1024);
    let received = await accepted.read(buffer) ?? 0;
    await new Promise((resolve) => setTimeout(resolve, 50));
    assertEquals(isWritten, false);
    while (received < total) received += await accepted.read(buffer) ?? total;
    assertEquals(received, total);
    await writing;
  });

  Deno.test(`sockets of ${name} keep short pieces of unread data in little memory`, async () => {
    await using one = await connect(sockets);
    await using two = await connect(sockets);
    const pairs = [one, two];
    const count = 200;
    const write = async (byte: number) => {
      for (const { accepted } of pairs) {
        await accepted.write(new Uint8Array([byte++]));
      }
      await new Promise((resolve) => setTimeout(resolve));
    };
    await write(0);
    for (const { dialled } of pairs) await dialled.read(new Uint8Array(1));
    const before = Deno.memoryUsage().external;
    for (let i = 0; i < count; i++) await write(i);
    const bytes = Deno.memoryUsage().external - before;
    assert(bytes < 4 * 1024 * 1024, `${bytes} bytes`);
    for (const [at, { accepted, dialled }] of pairs.entries()) {
      await accepted.closeWrite();
      const sent = Array.from({ length: count }, (_, i) => i + at);
      assertEquals(await readAll(dialled, 100), sent);
    }
  });

  Deno.test(`sockets of ${name} end a pending read and accept when they are closed`, async () => {
    await using pair = await connect(sockets);
    const { dialled, accepted, listening } = pair;
    const reading = assertRejects(() => dialled.read(new Uint8Array(1)));
    dialled.close();
    await reading;
    await assertRejects(() => dialled.read(new Uint8Array(1)));
    await assertRejects(() => dialled.write(new Uint8Array(1)));
    assertEquals(await readAll(accepted, 1), []);
    const accepting = assertRejects(() => listening.accept());
    listening.close();
    await accepting;
    await assertRejects(() => listening.accept());
  });

  Deno.test(`sockets of ${name} keep connections until they are accepted`, async () => {
    const listening = await sockets.listen({ hostname: "127.0.0.1", port: 0 });
    const to = { hostname: "127.0.0.1", port: listening.addr.port };
    const dialled = [await sockets.connect(to), await sockets.connect(to)];
    for (const conn of dialled) {
      const accepted = await listening.accept();
      assertEquals(accepted.remoteAddr.port, conn.localAddr.port);
      accepted.close();
      assertEquals(await readAll(conn, 1), []);
      conn.close();
    }
    const waiting = await sockets.connect(to);
    listening.close();
    assertEquals(await waiting.read(new Uint8Array(1)).catch(() => null), null);
    waiting.close();
  });

  Deno.test(`sockets of ${name} reject a dial that fails, or that is aborted`, async () => {
    const listening = await sockets.listen({ hostname: "127.0.0.1", port: 0 });
    const to = { hostname: "127.0.0.1", port: listening.addr.port };
    await assertRejects(async () => await sockets.listen(to));
    const aborted = new AbortController();
    const dialling = assertRejects(() =>
      sockets.connect({ ...to, signal: aborted.signal })
    );
    aborted.abort();
    await dialling;
    listening.close();
    await assertRejects(() => sockets.connect(to));
  });
}

Deno.test("sockets of node:net encrypt connections, and check the certificate", async () => {
  {
    await using pair = await connect(nodeSockets, false);
    const [dialled, accepted] = await encrypt(pair, "node.internal");
    const results = [dialled.handshake(), accepted.handshake()];
    for (const { alpnProtocol } of await Promise.all(results)) {
      assertEquals(alpnProtocol, ALPN);
    }
    await dialled.write(new Uint8Array([1, 2]));
    await dialled.closeWrite();
    assertEquals(await readAll(accepted, 8), [1, 2]);
    await accepted.write(new Uint8Array([3]));
    await accepted.closeWrite();
    assertEquals(await readAll(dialled, 8), [3]);
  }
  await using pair = await connect(nodeSockets, false);
  const [dialled, accepted] = await encrypt(pair, "other.internal");
  accepted.handshake().catch(() => {});
  await assertRejects(
    () => dialled.handshake(),
    Error,
    "invalid peer certificate: not valid for name",
  );
});

Deno.test("an encrypted socket of node:net whose other end has sent nothing ends at the first read", async () => {
  await using pair = await connect(nodeSockets, false);
  const [dialled, accepted] = await encrypt(pair, "node.internal");
  await Promise.all([dialled.handshake(), accepted.handshake()]);
  assert(dialled instanceof NodeConn);
  const { socket } = dialled;
  const ended = new Promise((resolve) => socket.once("end", resolve));
  await accepted.closeWrite();
  await ended;
  assertEquals(await readAll(dialled, 1), []);
});

Deno.test("sockets of node:net answer a client without TLS with an alert", async () => {
  await using pair = await connect(nodeSockets, false);
  const { dialled, accepted } = pair;
  const encrypted = acceptNodeTls(
    accepted,
    createSecureContext({ cert, key }),
    ALPN,
  );
  await dialled.write(new TextEncoder().encode("GET / HTTP/1.1\r\n\r\n"));
  await assertRejects(
    () => encrypted.handshake(),
    Error,
    "InvalidContentType",
  );
  encrypted.close();
  const [type] = await readAll(dialled, 8);
  assertEquals(type, 21, "an alert (RFC 8446, 5.1)");
});

interface Pair extends AsyncDisposable {
  readonly dialled: TcpConn;
  readonly accepted: TcpConn;
  readonly listening: TcpListening;
}

/** Returns both ends of a new connection. */
async function connect(sockets: Sockets, isPlain = true): Promise<Pair> {
  const listening = await sockets.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listening.addr;
  const [accepted, dialled] = await Promise.all([
    listening.accept(),
    sockets.connect({ hostname: "127.0.0.1", port, isPlain }),
  ]);
  return {
    dialled,
    accepted,
    listening,
    [Symbol.asyncDispose]: async () => {
      for (const open of [dialled, accepted, listening]) {
        try {
          open.close();
        } catch {
          // A test has closed it.
        }
      }
      // `node:net` closes its handles in the next turn.
      await new Promise((resolve) => setTimeout(resolve));
    },
  };
}

async function encrypt({ dialled, accepted }: Pair, hostname: string) {
  const context = createSecureContext({ cert, key });
  return [
    await nodeSockets.startTls(dialled, {
      hostname,
      caCerts: [cert],
      alpnProtocols: [ALPN],
    }),
    acceptNodeTls(accepted, context, ALPN),
  ] as const;
}

/** Reads until the other end has ended its direction, up to `size` bytes at a time. */
async function readAll(conn: SocketConn, size: number): Promise<number[]> {
  const bytes: number[] = [];
  const buffer = new Uint8Array(size);
  for (let read; (read = await conn.read(buffer)) !== null;) {
    bytes.push(...buffer.subarray(0, read));
  }
  return bytes;
}

async function writeAll(conn: SocketConn, bytes: Uint8Array): Promise<void> {
  for (let at = 0; at < bytes.length;) {
    // Windows accepts a single write of any size at once.
    at += await conn.write(bytes.subarray(at, at + 1024 * 1024));
  }
}

Deno.test("a listener of node:net continues if a connection cannot be accepted", async () => {
  const { promise, resolve } = Promise.withResolvers<Server>();
  const { listen } = Server.prototype;
  Server.prototype.listen = function (this: Server, ...args: unknown[]) {
    resolve(this);
    return Reflect.apply(listen, this, args);
  };
  try {
    await using pair = await connect(nodeSockets);
    // Windows reports it so.
    (await promise).emit("error", new Error("accept EMFILE"));
    assertEquals(pair.accepted.localAddr.port, pair.listening.addr.port);
  } finally {
    Server.prototype.listen = listen;
  }
});
