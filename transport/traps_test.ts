/**
 * Tests for the faults of the runtime that this folder works around. Each test passes
 * while the fault exists, and fails once a later Deno has fixed it. Its message then says
 * what can be simplified.
 */
import { assert, assertRejects } from "@std/assert";
import { createCertificate } from "./_certificate.ts";
import { writeAll } from "./socket_stream.ts";

const NAME = "node.internal";
const ALPN = ["devts/1"];
const HOST = "127.0.0.1";
const { cert, key } = await createCertificate(NAME);

/** Registers a test. `check` resolves to whether the fault still exists. */
function testTrap(
  trap: string,
  simplify: string,
  isThere: () => Promise<boolean>,
): void {
  Deno.test(`Deno: ${trap}`, async () => {
    assert(
      await isThere(),
      `Deno ${Deno.version.deno} is rid of this: ${trap}. Now ${simplify}.`,
    );
  });
}

// -- TCP --

testTrap(
  "with more than 128 busy sockets, some are never read",
  "fair_sockets.ts can be deleted",
  async () => {
    const [pairs, rounds] = [300, 20];
    const listener = Deno.listen({ hostname: HOST, port: 0 });
    const { port } = listener.addr;
    const counts: number[] = [];
    let total = 0;
    async function echo(conn: Deno.Conn, index: number): Promise<void> {
      const buffer = new Uint8Array(1);
      while (total < pairs * rounds && await conn.read(buffer) !== null) {
        counts[index] = (counts[index] ?? 0) + 1;
        total++;
        await conn.write(buffer);
      }
    }
    const conns: Deno.Conn[] = [];
    const ends: Promise<void>[] = [];
    for (let index = 0; index < pairs; index++) {
      const [dialled, accepted] = await Promise.all([
        Deno.connect({ hostname: HOST, port }),
        listener.accept(),
      ]);
      conns.push(dialled, accepted);
    }
    for (const [index, conn] of conns.entries()) {
      if (index % 2 === 0) await conn.write(new Uint8Array(1));
      ends.push(echo(conn, index));
    }
    await Promise.race(ends);
    for (const conn of [...conns, listener]) conn.close();
    await Promise.allSettled(ends);
    const fewest = Math.min(...conns.map((_, index) => counts[index] ?? 0));
    return fewest < rounds / 8;
  },
);

// -- QUIC --

testTrap(
  "reading a property of Deno.QuicIncoming consumes it",
  "quic_endpoint.ts can read the address before it accepts a session",
  async () => {
    using server = listenQuic();
    const dialling = settled(dialQuic(server.port));
    const incoming = await server.listener.incoming();
    assert(incoming.remoteAddr.hostname === HOST);
    const accepted = await settled(
      (async () => await incoming.accept())(),
    );
    const dialled = await dialling;
    accepted.value?.close();
    dialled.value?.close();
    return accepted.error !== undefined;
  },
);

testTrap(
  "Deno.QuicListener.accept() rejects if the handshake of one client fails",
  "quic_endpoint.ts can iterate over the listener",
  async () => {
    using server = listenQuic();
    const accepting = settled(server.listener.accept());
    await settled(dialQuic(server.port, { alpnProtocols: ["other"] }));
    const good = settled(dialQuic(server.port, { maxIdleTimeout: 100 }));
    const { error, value } = await accepting;
    value?.close();
    (await good).value?.close();
    return error !== undefined;
  },
);

testTrap(
  "Deno.QuicEndpoint.close() keeps the port until garbage collection",
  "enable the skipped test of quic(), and remove the sentence from its documentation",
  // deno-lint-ignore require-await -- same type as the others
  async () => {
    const { endpoint } = listenQuic();
    const { addr } = endpoint;
    endpoint.close();
    return isTaken(addr);
  },
);

testTrap(
  "the first listener of a Deno.QuicEndpoint waits forever once it is stopped",
  "quic_endpoint.ts can stop the listener of a port that refuses connections",
  async () => {
    using server = listenQuic();
    const pending = server.listener.incoming().then(() => true, () => true);
    server.listener.stop();
    // Opening and closing a connection takes longer than a settled promise.
    using other = listenQuic();
    const dialling = dialQuic(other.port);
    const accepted = await (await other.listener.incoming()).accept();
    (await dialling).close();
    await accepted.closed;
    return !await Promise.race([pending, Promise.resolve(false)]);
  },
);

testTrap(
  "Deno.QuicConn.closed rejects after an idle timeout",
  "QuicSession.closed can be that promise itself",
  async () => {
    using server = listenQuic({ maxIdleTimeout: 5_000 });
    const dialling = dialQuic(server.port);
    const accepted = await (await server.listener.incoming()).accept();
    const dialled = await dialling;
    const { error } = await settled(accepted.closed);
    await settled(dialled.closed);
    return error !== undefined;
  },
);

testTrap(
  "the handshake of a Deno.QuicConn that was accepted early resolves if it fails",
  "quic_endpoint.ts can report that rejection, instead of the lack of streams",
  async () => {
    using server = listenQuic();
    const dialling = settled(dialQuic(server.port, { caCerts: [] }));
    const incoming = await server.listener.incoming();
    const accepted = incoming.accept({ alpnProtocols: ALPN, zeroRtt: true });
    const { error } = await settled(accepted.handshake);
    await Promise.all([dialling, settled(accepted.closed)]);
    return error === undefined;
  },
);

testTrap(
  "Deno.connectQuic() accepts no signal",
  "quic.ts can pass its signal on, and need not close connections that open too late",
  async () => {
    const silent = Deno.listenDatagram({
      transport: "udp",
      hostname: HOST,
      port: 0,
    });
    assert(silent.addr.transport === "udp");
    const reason = new Error("enough");
    const options = { maxIdleTimeout: 100, signal: AbortSignal.abort(reason) };
    const { error } = await settled(dialQuic(silent.addr.port, options));
    silent.close();
    return error !== reason;
  },
);

testTrap(
  "an aborted QUIC stream looks like one that ended cleanly",
  'quic.ts can leave out the option "goodbye" of frame(), and framing.ts that option',
  async () => {
    using server = listenQuic();
    const { dialled, accepted, ours, theirs } = await quicStreams(server);
    const reader = theirs.readable.getReader();
    const writer = ours.writable.getWriter();
    await reader.read();
    await writer.abort(new Error("enough"));
    const { value } = await settled(reader.read());
    dialled.close();
    await accepted.closed;
    return value?.done === true;
  },
);

testTrap(
  "closing a QUIC connection loses data that was just written",
  "a QuicStream can close without waiting for the other end",
  async () => {
    using server = listenQuic();
    const { dialled, accepted, ours, theirs } = await quicStreams(server);
    const writer = ours.writable.getWriter();
    await writer.write(new Uint8Array(500_000));
    await writer.close();
    dialled.close();
    await accepted.closed;
    let size = 0;
    try {
      for await (const chunk of theirs.readable) size += chunk.length;
    } catch {
      // The connection broke.
    }
    return size < 500_000;
  },
);

testTrap(
  "Deno.connectQuic() without an endpoint leaves its socket open",
  "quic.ts need not keep an endpoint for dialling",
  async () => {
    // Garbage collection may happen at any time, so open many at once.
    using server = listenQuic();
    const ports: Deno.NetAddr[] = [];
    for (let i = 0; i < 20; i++) {
      const dialling = dialQuic(server.port);
      const accepted = await (await server.listener.incoming()).accept();
      const dialled = await dialling;
      ports.push(dialled.endpoint.addr);
      dialled.close();
      dialled.endpoint.close();
      await accepted.closed;
    }
    return ports.some(isTaken);
  },
);

// -- TLS --

testTrap(
  "a connection of Deno.listenTls() uses Nagle's algorithm, which cannot be disabled",
  "tls_handshake.ts can disable it, as tcp.ts does; then update the documentation of tls()",
  async () => {
    const { dialled, accepted } = await tlsPair();
    const can = "setNoDelay" in accepted;
    dialled.close();
    accepted.close();
    return !can;
  },
);

testTrap(
  "closing a Deno.TlsConn during its handshake leaves its socket open",
  "closable_tls.ts can be removed; then update the documentation of tls()",
  async () => {
    using listener = listenTls();
    const silent = await Deno.connect({ port: listener.addr.port });
    const accepted = await listener.accept();
    const shaking = settled(accepted.handshake());
    accepted.close();
    await shaking;
    let ended = false;
    const reading = settled(
      silent.read(new Uint8Array(1)).then(() => {
        ended = true;
      }),
    );
    // Opening and closing another connection takes longer than an end needs to arrive.
    const pair = await tlsPair();
    pair.dialled.close();
    await settled(pair.accepted.read(new Uint8Array(1)));
    pair.accepted.close();
    const isThere = !ended;
    silent.close();
    await reading;
    return isThere;
  },
);

testTrap(
  "Deno.startTls() accepts no signal",
  "tls_transport.ts can pass its signal on",
  async () => {
    using silent = Deno.listen({ hostname: HOST, port: 0 });
    const socket = await Deno.connect({ port: silent.addr.port });
    using _other = await silent.accept();
    const options = { hostname: NAME, signal: AbortSignal.abort() };
    const { value } = await settled(Deno.startTls(socket, options));
    value?.close();
    return value !== undefined;
  },
);

Deno.test("Deno: a listener can listen on a port that was just closed", async () => {
  // Changing the certificate of tls() depends on this.
  const listener = listenTls();
  const { port } = listener.addr;
  const accepting = settled(listener.accept());
  listener.close();
  await accepting;
  let again: Deno.TlsListener | undefined;
  while (again === undefined) {
    try {
      again = listenTls(port);
    } catch {
      await new Promise((resolve) => setTimeout(resolve, 0));
    }
  }
  again.close();
});

Deno.test("Deno: a later listener of a QUIC endpoint uses its own certificate", async () => {
  // Changing the certificate of quic() depends on this.
  using server = listenQuic();
  const next = await createCertificate(NAME);
  const listener = server.endpoint.listen({ ...next, alpnProtocols: ALPN });
  const serve = async (listener: Deno.QuicListener): Promise<void> => {
    const incoming = await listener.incoming().catch(() => undefined);
    await settled((async () => await incoming?.accept())());
  };
  const serving = [serve(server.listener), serve(listener)];
  await assertRejects(() => dialQuic(server.port));
  const dialled = await dialQuic(server.port, { caCerts: [next.cert] });
  dialled.close();
  server.endpoint.close();
  await Promise.all(serving);
});

// -- WebSocket --

testTrap(
  "a WebSocket assembles a fragmented message of any length",
  "websocket() can listen with Deno.upgradeWebSocket() again; then remove the warning of webSocketListener()",
  async () => {
    const closed = Promise.withResolvers<void>();
    await using server = Deno.serve(
      { hostname: HOST, port: 0, onListen: () => {} },
      (request) => {
        const { socket, response } = Deno.upgradeWebSocket(request);
        socket.onclose = () => closed.resolve();
        socket.onerror = (event) => event.preventDefault();
        return response;
      },
    );
    const { port } = server.addr;
    const conn = await Deno.connect({ hostname: HOST, port });
    await writeAll(
      conn,
      new TextEncoder().encode(
        "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n" +
          "Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\n" +
          "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
      ),
    );
    await conn.read(new Uint8Array(1_024));
    // The runtime limits a fragment to 64 MiB. This message has one more fragment.
    const part = new Uint8Array(2 ** 20);
    const head = Uint8Array.of(2, 0xff, 0, 0, 0, 0, 0, 0x10, 0, 0, 0, 0, 0, 0);
    const { error } = await settled((async () => {
      for (let sent = 0; sent < 65; sent++) {
        await writeAll(conn, head);
        await writeAll(conn, part);
        head[0] = 0;
      }
    })());
    conn.close();
    await closed.promise;
    return error === undefined;
  },
);

interface QuicServer extends Disposable {
  readonly endpoint: Deno.QuicEndpoint;
  readonly listener: Deno.QuicListener;
  readonly port: number;
}

function listenQuic(options: Deno.QuicTransportOptions = {}): QuicServer {
  const endpoint = new Deno.QuicEndpoint({ hostname: HOST });
  const listener = endpoint.listen({
    cert,
    key,
    alpnProtocols: ALPN,
    ...options,
  });
  const { port } = endpoint.addr;
  return {
    endpoint,
    listener,
    port,
    [Symbol.dispose]: () => endpoint.close(),
  };
}

function dialQuic(
  port: number,
  options: Partial<Deno.ConnectQuicOptions<false>> = {},
): Promise<Deno.QuicConn> {
  return Deno.connectQuic<false>({
    hostname: HOST,
    port,
    caCerts: [cert],
    alpnProtocols: ALPN,
    ...options,
  });
}

/** Opens both ends of a stream on which the dialer has sent a message. */
async function quicStreams({ listener, port }: QuicServer): Promise<{
  readonly dialled: Deno.QuicConn;
  readonly accepted: Deno.QuicConn;
  readonly ours: Deno.QuicBidirectionalStream;
  readonly theirs: Deno.QuicBidirectionalStream;
}> {
  const dialling = dialQuic(port);
  const accepted = await (await listener.incoming()).accept();
  const dialled = await dialling;
  const ours = await dialled.createBidirectionalStream();
  const writer = ours.writable.getWriter();
  await writer.write(Uint8Array.of(1));
  writer.releaseLock();
  const streams = accepted.incomingBidirectionalStreams.getReader();
  const { value: theirs } = await streams.read();
  assert(theirs !== undefined);
  return { dialled, accepted, ours, theirs };
}

function listenTls(port = 0): Deno.TlsListener {
  return Deno.listenTls({
    hostname: HOST,
    port,
    cert,
    key,
    alpnProtocols: ALPN,
  });
}

async function tlsPair(): Promise<{
  readonly dialled: Deno.TlsConn;
  readonly accepted: Deno.TlsConn;
}> {
  using listener = listenTls();
  const dialling = Deno.connectTls({
    hostname: HOST,
    port: listener.addr.port,
    caCerts: [cert],
    alpnProtocols: ALPN,
  });
  const accepted = await listener.accept();
  const dialled = await dialling;
  await Promise.all([dialled.handshake(), accepted.handshake()]);
  return { dialled, accepted };
}

/** Returns true if a socket uses this address. */
function isTaken({ hostname, port }: Deno.NetAddr): boolean {
  try {
    new Deno.QuicEndpoint({ hostname, port }).close();
    return false;
  } catch {
    return true;
  }
}

/** Returns the state of a promise. Never rejects. */
async function settled<T>(
  promise: Promise<T>,
): Promise<{ readonly value?: T; readonly error?: unknown }> {
  try {
    return { value: await promise };
  } catch (error) {
    return { error };
  }
}
