import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
  assertThrows,
} from "@std/assert";
import {
  Authority,
  createCertificate,
  NodeCredentials,
} from "./_certificate.ts";
import { quic, type QuicOptions } from "./quic.ts";
import { testTransport } from "./testing.ts";
import {
  type Connection,
  ConnectionError,
  type Listener,
  type Transport,
} from "./types.ts";

const NAME = "node.devts.internal";
const ADDRESS = "quic://127.0.0.1:0";
const ALPN = ["devts/1"];
const IDLE = 1_800;
const { cert, key } = await createCertificate(NAME);
const options: QuicOptions = { cert, key, caCerts: [cert] };
const authority = await Authority.create();
const credentials = await NodeCredentials.create("one", authority);

const skip = {
  "frees the address once the listener is closed":
    "the runtime keeps the socket of a closed endpoint until it is garbage-collected",
};
testTransport("quic()", {
  transport: () => quic(options),
  address: ADDRESS,
  skip,
});
testTransport("quic().secure()", {
  transport: () => quic().secure(credentials),
  address: ADDRESS,
  skip,
});

Deno.test("quic() explains how to enable QUIC", async () => {
  const { code, stdout: said } = await evaluate(`
    const { quic } = await import(url);
    try { quic(); } catch (error) { console.log(String(error)); }
  `);
  assertEquals(code, 0);
  assertStringIncludes(said, "TypeError: Cannot use QUIC");
  assertStringIncludes(said, "--unstable-net");
});

Deno.test("quic() reports that other runtimes than Deno lack QUIC", async () => {
  const { stdout: said } = await evaluate(`
    const { quic } = await import(url);
    delete globalThis.Deno;
    try { quic(); } catch (error) { console.log(String(error)); }
  `);
  assertStringIncludes(said, "TypeError: Cannot use QUIC: only Deno has it");
});

Deno.test("quic() throws for an invalid idle timeout", () => {
  for (const idleTimeout of [0, -1, 0.5, NaN, Infinity]) {
    assertThrows(() => quic({ idleTimeout }), RangeError, "idleTimeout");
  }
});

Deno.test("quic().listen() needs a certificate", async () => {
  await assertRejects(
    () => quic({ caCerts: [cert] }).listen(ADDRESS),
    TypeError,
    "cert and key",
  );
});

Deno.test("quic().listen() names the address if the certificate is invalid", async () => {
  await assertRejects(
    () => quic({ cert: "none", key }).listen(ADDRESS),
    ConnectionError,
    ADDRESS,
  );
});

Deno.test("quic().connect() checks the name of the other end", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  await assertRejects(
    () => transport.connect(listener.address, { serverName: "other.internal" }),
    ConnectionError,
    listener.address,
  );
  await using _connection = await transport.connect(listener.address, {
    serverName: NAME,
  });
});

Deno.test("quic().connect() refuses a certificate of an unknown authority", async () => {
  await using listener = await quic(options).listen(ADDRESS);
  await assertRejects(
    () => quic().connect(listener.address),
    ConnectionError,
    listener.address,
  );
});

Deno.test("quic().connect() rejects when the signal aborts, and closes a connection that opens later", async () => {
  const endpoint = new Deno.QuicEndpoint({ hostname: "127.0.0.1" });
  const listener = endpoint.listen({ cert, key, alpnProtocols: ALPN });
  const controller = new AbortController();
  const connecting = quic(options).connect(
    `quic://127.0.0.1:${endpoint.addr.port}`,
    { signal: controller.signal },
  );
  const incoming = await listener.incoming();
  controller.abort(new RangeError("enough"));
  await assertRejects(() => connecting, RangeError, "enough");
  const late = await incoming.accept();
  assertEquals((await late.closed).closeCode, 1);
  endpoint.close();
});

Deno.test("quic() listener continues after a failed handshake", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  await assertRejects(() => dialRaw(listener, { alpnProtocols: ["other/1"] }));
  await assertRejects(() => quic().connect(listener.address));
  const { dialled, accepted } = await open(transport, listener);
  await dialled.close();
  assertEquals(await accepted.receive(), null);
  await accepted.close();
});

Deno.test("quic() listener accepts others while a session has not opened a stream", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const silent = await dialRaw(listener);
  const { dialled, accepted } = await open(transport, listener);
  silent.close();
  await Promise.all([dialled.close(), accepted.close()]);
});

Deno.test("quic().connect() rejects after 10 s without an answer", async () => {
  const silent = bindUdp();
  const silentAddress = `quic://127.0.0.1:${udpAddress(silent).port}`;
  // In a process of its own, because the runtime's attempt lasts longer and cannot be
  // cancelled.
  const { stdout } = await evaluate(
    `
    const { quic } = await import(url);
    await quic(options).connect("${silentAddress}").catch((error) =>
      console.log(error.message)
    );
    Deno.exit();
  `,
    ["--unstable-net"],
  );
  assertStringIncludes(
    stdout,
    `Cannot connect to "${silentAddress}": no answer in 10 s`,
  );
  silent.close();
});

Deno.test("quic().connect() has a shorter timeout if the idle timeout is short", async () => {
  const silent = bindUdp();
  const silentAddress = `quic://127.0.0.1:${udpAddress(silent).port}`;
  const { stdout } = await evaluate(
    `
    const { quic } = await import(url);
    await quic({ ...options, idleTimeout: 3_000 }).connect("${silentAddress}")
      .catch((error) => console.log(error.message));
    Deno.exit();
  `,
    ["--unstable-net"],
  );
  assertStringIncludes(stdout, "no answer in 1.5 s");
  silent.close();
});

Deno.test("quic() listener refuses while too many connections wait", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const dialled = await inTurn(129, async () => {
    const connection = await transport.connect(listener.address);
    await connection.send(Uint8Array.of(1));
    return connection;
  });
  // One of them gets no place, and then no other session does either.
  await assertRejects(
    () => Promise.race(dialled.map((connection) => connection.receive())),
    ConnectionError,
  );
  await refusedSession(quic(options), listener);
  const reason = new Error("enough");
  await Promise.all(dialled.map((connection) => connection.close(reason)));
});

Deno.test("quic() listener keeps accepted connections after closing, and refuses others", async () => {
  const transport = quic(options);
  const listener = await transport.listen(ADDRESS);
  const { dialled, accepted } = await open(transport, listener);
  await listener.close();
  await dialled.send(Uint8Array.of(7));
  assertEquals(await accepted.receive(), Uint8Array.of(7));
  await refusedSession(quic(options), listener);
  // A stream of an open session is refused only once it has sent data.
  const late = await transport.connect(listener.address);
  await late.send(Uint8Array.of(1));
  await assertRejects(() => late.receive(), ConnectionError);
  await late.close();
  await dialled.send(Uint8Array.of(8));
  assertEquals(await accepted.receive(), Uint8Array.of(8));
  await Promise.all([dialled.close(), accepted.close()]);
});

Deno.test("quic().listen() works on a closed port whose connections are still open", async () => {
  const transport = quic(options);
  const first = await transport.listen(ADDRESS);
  const before = await open(transport, first);
  await assertRejects(
    () => transport.listen(first.address),
    ConnectionError,
    "in use",
  );
  await first.close();
  await using second = await transport.listen(first.address);
  assertEquals(second.address, first.address);
  const after = await open(transport, second);
  for (const { dialled, accepted } of [before, after]) {
    await Promise.all([dialled.close(), accepted.close()]);
  }
});

Deno.test("quic() close delivers what was sent to a receiver that reads later", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const { dialled, accepted } = await open(transport, listener);
  const messages = Array.from(
    { length: 8 },
    (_, i) => new Uint8Array(50_000 + i).fill(i),
  );
  for (const message of messages) dialled.send(message);
  await dialled.close();
  for (const message of messages) {
    assertEquals(await accepted.receive(), message);
  }
  assertEquals(await accepted.receive(), null);
  await accepted.close();
});

Deno.test("quic() close with a reason is never a clean end, not even between messages", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const { dialled, accepted } = await open(transport, listener);
  const received = accepted.receive();
  await dialled.close(new Error("enough"));
  await assertRejects(() => received, ConnectionError);
  await accepted.close();
});

Deno.test("quic() connection rejects if the other end stops within a message", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const conn = await dialRaw(listener);
  const writer = (await conn.createBidirectionalStream()).writable.getWriter();
  await writer.write(Uint8Array.of(0, 0, 0, 9, 1, 2, 3));
  await writer.close();
  const accepted = await next(listener);
  await assertRejects(() => accepted.receive(), ConnectionError, "within");
  await accepted.close();
  await conn.closed;
});

Deno.test("quic() connection rejects if the other end closes without ending its stream", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const conn = await dialRaw(listener);
  const writer = (await conn.createBidirectionalStream()).writable.getWriter();
  await writer.write(Uint8Array.of(0, 0, 0, 1, 1));
  const accepted = await next(listener);
  assertEquals(await accepted.receive(), Uint8Array.of(1));
  conn.close();
  await assertRejects(() => accepted.receive(), ConnectionError);
  await accepted.close();
});

Deno.test("quic() connection rejects after the idle timeout", async () => {
  const transport = quic({ ...options, idleTimeout: IDLE });
  await using listener = await transport.listen(ADDRESS);
  const relay = startRelay(new URL(listener.address).port);
  // From a port of its own, so that the relay can distinguish the two ends.
  const dialled = await quic({ ...options, idleTimeout: IDLE }).connect(
    relay.address,
  );
  await dialled.send(Uint8Array.of(1));
  const accepted = await next(listener);
  assertEquals(await accepted.receive(), Uint8Array.of(1));
  const receiving = [dialled.receive(), accepted.receive()];
  relay.drop();
  for (const received of receiving) {
    await assertRejects(() => received, ConnectionError);
  }
  await Promise.all([dialled.close(), accepted.close()]);
  await relay.close();
});

Deno.test("quic() counts the keep-alive interval as part of the idle timeout", async () => {
  const transport = quic({ ...options, idleTimeout: IDLE });
  await using listener = await transport.listen(ADDRESS);
  const { connectQuic } = Deno;
  let dialled: Deno.ConnectQuicOptions<boolean> | undefined;
  Deno.connectQuic = (given) => {
    dialled = given;
    return connectQuic(given);
  };
  try {
    await (await transport.connect(listener.address)).close();
  } finally {
    Deno.connectQuic = connectQuic;
  }
  const { maxIdleTimeout = Infinity, keepAliveInterval = Infinity } = dialled ??
    {};
  assertEquals(maxIdleTimeout + keepAliveInterval, IDLE);
  assert(
    maxIdleTimeout >= 3 * keepAliveInterval,
    "a lost ping must not end the connection",
  );
});

Deno.test("quic() connection stays open while it is quiet", async () => {
  const transport = quic({ ...options, idleTimeout: IDLE });
  await using listener = await transport.listen(ADDRESS);
  const relay = startRelay(new URL(listener.address).port);
  // From a port of its own, so that the relay can distinguish the two ends.
  const dialled = await quic({ ...options, idleTimeout: IDLE }).connect(
    relay.address,
  );
  await dialled.send(Uint8Array.of(1));
  const accepted = await next(listener);
  // Each pause is at least 300 ms, so all of them exceed the idle timeout.
  await relay.pauses(7);
  await accepted.send(Uint8Array.of(2));
  assertEquals(await dialled.receive(), Uint8Array.of(2));
  await Promise.all([dialled.close(), accepted.close()]);
  await relay.close();
});

Deno.test("quic() accepts 8 streams of a session, and no one-way streams", async () => {
  await using listener = await quic(options).listen(ADDRESS);
  const conn = await dialRaw(listener);
  for (let i = 0; i < 8; i++) await conn.createBidirectionalStream();
  await assertRejects(() => conn.createBidirectionalStream(), RangeError);
  await assertRejects(() => conn.createUnidirectionalStream(), RangeError);
  conn.close();
});

Deno.test("quic() uses one session for up to 8 connections to one address", async () => {
  const transport = quic(options);
  const endpoint = new Deno.QuicEndpoint({ hostname: "127.0.0.1" });
  const listener = endpoint.listen({
    cert,
    key,
    alpnProtocols: ALPN,
    maxConcurrentBidirectionalStreams: 8,
  });
  const address = `quic://127.0.0.1:${endpoint.addr.port}`;
  let sessions = 0;
  const accepting = (async () => {
    for (;;) {
      const incoming = await listener.incoming().catch(() => null);
      if (incoming === null) return;
      sessions++;
      // The session closes with its last connection, before it can be reused here.
      await Promise.resolve(incoming.accept()).catch(() => {});
    }
  })();
  const dialled = await Promise.all(
    Array.from({ length: 9 }, () => transport.connect(address)),
  );
  assertEquals(sessions, 2);
  const reason = new Error("enough");
  await Promise.all(dialled.map((connection) => connection.close(reason)));
  endpoint.close();
  await accepting;
});

Deno.test("quic() closes one connection of a session and keeps the others", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const first = await open(transport, listener);
  const second = await open(transport, listener);
  const third = await open(transport, listener);
  assertEquals(first.accepted.remote, second.accepted.remote);

  await first.dialled.close(new Error("enough"));
  await assertRejects(
    () => first.accepted.receive(),
    ConnectionError,
    "ended without a goodbye",
  );
  const closing = second.accepted.close();
  assertEquals(await second.dialled.receive(), null);
  await Promise.all([closing, second.dialled.close(), first.accepted.close()]);
  await third.dialled.send(Uint8Array.of(3));
  assertEquals(await third.accepted.receive(), Uint8Array.of(3));
  await Promise.all([third.dialled.close(), third.accepted.close()]);
});

Deno.test("quic() aborts a connection whose other end does not read, and keeps the others", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const first = await open(transport, listener);
  const second = await open(transport, listener);
  // More than the other end buffers, so the stream cannot announce its end.
  for (let i = 0; i < 4; i++) first.dialled.send(new Uint8Array(1024 * 1024));
  await second.dialled.send(Uint8Array.of(2));
  assertEquals(await second.accepted.receive(), Uint8Array.of(2));
  await first.dialled.close(new Error("enough"));
  await Promise.all(
    [first.accepted, second.dialled, second.accepted].map((connection) =>
      connection.close(new Error("done"))
    ),
  );
});

Deno.test("quic() dials from the port that it listens on", async () => {
  const transport = quic(options);
  await using listener = await transport.listen(ADDRESS);
  const other = quic(options);
  await using target = await other.listen(ADDRESS);
  const { dialled, accepted } = await open(transport, target);
  assertEquals(accepted.remote, listener.address);
  await Promise.all([dialled.close(), accepted.close()]);
});

Deno.test("quic().secure() checks the id of the dialled node, if it is known", async () => {
  const transport = quic().secure(credentials);
  await using listener = await transport.listen(ADDRESS);
  await assertRejects(
    () => transport.connect(listener.address, { expect: "two" }),
    ConnectionError,
    listener.address,
  );
  const { dialled, accepted } = await open(transport, listener);
  assertEquals([dialled.carrier, accepted.carrier], ["quic", "quic"]);
  await Promise.all([dialled.close(), accepted.close()]);
});

Deno.test("quic().secure() uses a new certificate after a change, and keeps its connections", async () => {
  const other = await Authority.create();
  const live = await NodeCredentials.create("one", authority);
  const transport = quic().secure(live);
  const listener = await transport.listen(ADDRESS);
  const before = await open(transport, listener);
  await live.change("one", other);
  assertEquals(live.listeners, 1);
  const joining = quic().secure(await NodeCredentials.create("two", other));
  const after = await open(joining, listener);
  await assertRejects(
    () => quic().secure(credentials).connect(listener.address),
    ConnectionError,
    listener.address,
  );
  for (const { dialled, accepted } of [before, after]) {
    await dialled.send(Uint8Array.of(1));
    assertEquals(await accepted.receive(), Uint8Array.of(1));
    await Promise.all([dialled.close(), accepted.close()]);
  }
  await listener.close();
  assertEquals(live.listeners, 0);
});

Deno.test("quic().secure() keeps its certificate if the next one is invalid", async () => {
  const live = await NodeCredentials.create("one", authority);
  await using listener = await quic().secure(live).listen(ADDRESS);
  await live.spoil();
  const { dialled, accepted } = await open(
    quic().secure(credentials),
    listener,
  );
  await Promise.all([dialled.close(), accepted.close()]);
});

Deno.test({
  name: "quic() uses one socket for all dials",
  ignore: Deno.build.os !== "linux",
  async fn() {
    // In a process of its own, because other tests open files in this one.
    const { code, stdout } = await evaluate(
      `
      const { quic } = await import(url);
      const transport = quic(options);
      const listener = await transport.listen(address);
      const accepting = listener[Symbol.asyncIterator]();
      const openFiles = () => [...Deno.readDirSync("/proc/self/fd")].length;
      async function dialOnce() {
        const dialled = await transport.connect(listener.address, { serverName });
        await dialled.send(Uint8Array.of(1));
        const { value: accepted } = await accepting.next();
        await accepted.receive();
        await Promise.all([dialled.close(), accepted.close()]);
      }
      await dialOnce();
      const before = openFiles();
      for (let i = 0; i < 50; i++) await dialOnce();
      console.log(openFiles() - before);
      Deno.exit();
    `,
      ["--unstable-net"],
    );
    assertEquals(code, 0);
    const more = Number(stdout);
    assert(Math.abs(more) <= 2, `${more} files more`);
  },
});

async function inTurn<T>(
  count: number,
  make: () => Promise<T>,
): Promise<T[]> {
  const made: T[] = [];
  while (made.length < count) made.push(await make());
  return made;
}

async function refusedSession(
  outsider: Transport,
  listener: Listener,
): Promise<void> {
  await assertRejects(
    () => outsider.connect(listener.address),
    ConnectionError,
    listener.address,
  );
}

async function open(
  transport: Transport,
  listener: Listener,
): Promise<{ dialled: Connection; accepted: Connection }> {
  const dialled = await transport.connect(listener.address);
  await dialled.send(Uint8Array.of(1));
  const accepted = await next(listener);
  assertEquals(await accepted.receive(), Uint8Array.of(1));
  return { dialled, accepted };
}

async function next(listener: Listener): Promise<Connection> {
  for await (const connection of listener) return connection;
  throw new Error("The listener is closed");
}

function dialRaw(
  listener: Listener,
  overrides: { alpnProtocols?: string[] } = {},
): Promise<Deno.QuicConn> {
  return dialPort(Number(new URL(listener.address).port), overrides);
}

function dialPort(
  port: number,
  overrides: { alpnProtocols?: string[] } = {},
): Promise<Deno.QuicConn> {
  return Deno.connectQuic<false>({
    hostname: "127.0.0.1",
    port,
    caCerts: [cert],
    alpnProtocols: ALPN,
    ...overrides,
  });
}

/**
 * Runs a program that can use the `url` of the module, `options`, `address` and
 * `serverName`.
 */
async function evaluate(
  program: string,
  flags: readonly string[] = [],
): Promise<{ readonly code: number; readonly stdout: string }> {
  const known = {
    url: import.meta.resolve("./quic.ts"),
    options,
    address: ADDRESS,
    serverName: NAME,
  };
  const names = Object.keys(known).join();
  const { code, stdout } = await new Deno.Command(Deno.execPath(), {
    args: [
      "eval",
      "--no-config",
      "--no-lock",
      "--no-check",
      "--ext=ts",
      ...flags,
      `const { ${names} } = ${JSON.stringify(known)};\n${program}`,
    ],
    stderr: "inherit",
  }).output();
  return { code, stdout: new TextDecoder().decode(stdout) };
}

function bindUdp(): Deno.DatagramConn {
  return Deno.listenDatagram({
    transport: "udp",
    hostname: "127.0.0.1",
    port: 0,
  });
}

function udpAddress(socket: Deno.DatagramConn): Deno.NetAddr {
  const { addr } = socket;
  if (addr.transport !== "udp") throw new TypeError("Not a UDP socket");
  return addr;
}

/** Forwards packets between one client and a local port until it is stopped. */
function startRelay(port: string): {
  readonly address: string;
  /** Waits 300 ms without packets, then resolves once `count` more have passed. */
  pauses(count: number): Promise<void>;
  drop(): void;
  close(): Promise<void>;
} {
  const socket = bindUdp();
  const server: Deno.NetAddr = {
    transport: "udp",
    hostname: "127.0.0.1",
    port: Number(port),
  };
  let client: Deno.Addr | undefined;
  let dropping = false;
  let awaited = 0;
  let reached = () => {};
  let last = performance.now();
  async function run(): Promise<void> {
    for await (const [packet, from] of socket) {
      if (dropping || from.transport !== "udp") continue;
      const back = from.port === server.port;
      if (!back) client = from;
      const to = back ? client : server;
      if (to !== undefined) await socket.send(packet, to);
      const now = performance.now();
      if (now - last >= 300 && --awaited === 0) reached();
      last = now;
    }
  }
  const running = run();
  return {
    address: `quic://127.0.0.1:${udpAddress(socket).port}`,
    pauses(count) {
      awaited = count;
      return new Promise((resolve) => reached = resolve);
    },
    drop: () => dropping = true,
    close() {
      socket.close();
      return running;
    },
  };
}
