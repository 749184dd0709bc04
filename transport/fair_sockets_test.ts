import { assert, assertEquals } from "@std/assert";
import { FairSockets } from "./fair_sockets.ts";
import { ServerSocket } from "./server_socket.ts";
import { byteStream, writeAll } from "./socket_stream.ts";
import type { ByteStream } from "./framing.ts";
import { tcp } from "./tcp.ts";
import type { Connection } from "./types.ts";

Deno.test("FairSockets starts a limited number of reads in each turn, in order", async () => {
  const turns: (() => void)[] = [];
  const sockets = new FairSockets(2, (callback) => turns.push(callback));
  const started: number[] = [];
  const read = async (number: number): Promise<void> => {
    await sockets.turnToRead();
    started.push(number);
  };
  const closed = [sockets.open(), sockets.open()];
  for (let i = 0; i < 5; i++) await read(i);
  assertEquals([started.splice(0).length, turns.length], [5, 0], "few sockets");

  closed.push(sockets.open());
  const all = Promise.all([1, 2, 3, 4, 5, 6, 7].map(read));
  const seen: number[][] = [];
  while (turns.length > 0) {
    await new Promise((resolve) => setTimeout(resolve, 0));
    seen.push(started.splice(0));
    turns.shift()?.();
  }
  await all;
  assertEquals(seen, [[1, 2], [3, 4], [5, 6], [7]]);
  assertEquals([sockets.turnToRead(), sockets.turnToWrite()], [null, null]);
  for (const turn of turns.splice(0)) turn();

  for (const close of closed) {
    close();
    close();
  }
  assertEquals(sockets.turnToRead(), null);
  assertEquals(turns, []);
});

Deno.test("tcp() reads each of 200 busy connections", async () => {
  const PAIRS = 200;
  const ROUNDS = 20;
  const transport = tcp();
  await using listener = await transport.listen("tcp://127.0.0.1:0");
  const answering = (async () => {
    for await (const connection of listener) {
      void (async () => {
        for await (const message of connection) await connection.send(message);
        await connection.close();
      })();
    }
  })();
  const connections = await Promise.all(
    Array.from({ length: PAIRS }, () => transport.connect(listener.address)),
  );
  const rounds = connections.map(() => 0);
  let total = 0;
  await Promise.all(connections.map(async (connection, index) => {
    while (total < PAIRS * ROUNDS) {
      await connection.send(new Uint8Array(8));
      await connection.receive();
      total++;
      rounds[index] = (rounds[index] ?? 0) + 1;
    }
  }));
  await Promise.all(connections.map((connection) => connection.close()));
  await listener.close();
  await answering;
  const fewest = Math.min(...rounds);
  assert(fewest >= ROUNDS / 2, `one had ${fewest} rounds of ${ROUNDS}`);
});

Deno.test("tcp() reads all of 200 connections that it also writes to without a pause", async () => {
  const PAIRS = 200;
  const transport = tcp();
  await using listener = await transport.listen("tcp://127.0.0.1:0");
  const dialled = await Promise.all(
    Array.from({ length: PAIRS }, () => transport.connect(listener.address)),
  );
  const accepted: Connection[] = [];
  for await (const connection of listener) {
    if (accepted.push(connection) === PAIRS) break;
  }
  // The reads must not have to wait until the writes end.
  let left = 450_000;
  const writing = accepted.map(async (connection) => {
    while (left-- > 0) await connection.send(new Uint8Array(1_000));
  });
  const reading = dialled.map(async (connection) => {
    while (await connection.receive() !== null);
  });
  const answers = accepted.map((connection) => connection.receive());
  await Promise.all(dialled.map((one) => one.send(new Uint8Array(1))));
  await Promise.all(answers);
  const wasWriting = left > 0;
  left = 0;
  await Promise.all(writing);
  await Promise.all(accepted.map((connection) => connection.close()));
  await Promise.all(reading);
  await Promise.all(dialled.map((connection) => connection.close()));
  assert(wasWriting);
});

Deno.test("ServerSocket is read although 200 of them also write without a pause", async () => {
  const PAIRS = 200;
  const MESSAGE = Uint8Array.of(0x82, 0x81, 0, 0, 0, 0, 1); // one byte, masked with zeros
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr;
  let unread = PAIRS;
  let left = 40_000;
  const sockets: ServerSocket[] = [];
  const clients: ByteStream[] = [];
  for (let i = 0; i < PAIRS; i++) {
    const accepting = listener.accept();
    clients.push(
      byteStream(await Deno.connect({ hostname: "127.0.0.1", port })),
    );
    const socket = new ServerSocket(await accepting, 1_000);
    socket.onmessage = () => unread--;
    socket.start(new Uint8Array(0));
    sockets.push(socket);
  }
  const writing = sockets.map(async (socket) => {
    while (unread > 0 && left-- > 0) {
      socket.send(new Uint8Array(10_000));
      while (socket.bufferedAmount > 100_000) {
        await new Promise((resolve) => setTimeout(resolve, 0));
      }
    }
    socket.close(1000);
    await socket.released;
  });
  await Promise.all(clients.map(async (client) => {
    const buffer = new Uint8Array(65_536);
    for (let i = 0; await client.read(buffer) !== null; i++) {
      if (i === 9) await writeAll(client, MESSAGE);
    }
    await client.close();
  }));
  await Promise.all(writing);
  assertEquals(unread, 0);
  assert(left > 0);
});
