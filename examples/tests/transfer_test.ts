import { assertEquals, assertRejects } from "@std/assert";
import { createNode, StreamError } from "@devts/devts";
import { memory } from "@devts/devts/transport/memory";
import { start } from "./_process.ts";
import { meet, silent } from "./_support.ts";
import {
  sendFile,
  takeFiles,
  type TransferEvents,
} from "../events/transfer.ts";

/** Creates a file in which each byte depends on its position. */
async function makeFile(directory: string, size: number): Promise<Uint8Array> {
  const bytes = Uint8Array.from(
    { length: size },
    (_, at) => at * 7 + (at >>> 9),
  );
  await Deno.writeFile(`${directory}/data.bin`, bytes);
  return bytes;
}

/** Creates a directory that is removed when disposed. */
async function temporary(): Promise<{ path: string } & AsyncDisposable> {
  const path = await Deno.makeTempDir();
  return {
    path,
    [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }),
  };
}

/** Starts a node that takes files into a directory, and one that can send some to it. */
async function takerAndSender(directory: string) {
  const options = { cluster: "test", transport: memory(), logger: silent };
  const taker = createNode<TransferEvents>(options);
  const sender = createNode<TransferEvents>(options);
  takeFiles(taker, directory, () => {});
  await taker.listen("memory://taker");
  await meet(sender, taker);
  return {
    taker,
    sender,
    async [Symbol.asyncDispose]() {
      await sender.close();
      await taker.close();
    },
  };
}

Deno.test("sendFile() sends the bytes that the receiver lacks", async () => {
  await using from = await temporary();
  await using to = await temporary();
  const bytes = await makeFile(from.path, 3_000_000);
  // The incomplete file of an interrupted transfer.
  const part = `${to.path}/.data.bin.${bytes.length}.part`;
  await Deno.writeFile(part, bytes.subarray(0, 1_234_567));
  await using nodes = await takerAndSender(to.path);
  const { taker, sender } = nodes;
  const lines: string[] = [];
  const sent = await sendFile(
    sender,
    taker.id,
    `${from.path}/data.bin`,
    (line) => lines.push(line),
  );
  assertEquals(sent, bytes.length - 1_234_567);
  assertEquals(lines[0], "continues at 41 %");
  assertEquals(await Deno.readFile(`${to.path}/data.bin`), bytes);
});

Deno.test("takeFiles() rejects names that lead out of the directory", async () => {
  await using to = await temporary();
  await using nodes = await takerAndSender(to.path);
  const { taker, sender } = nodes;
  for (const name of ["../up", "a/b", "", ".hidden"]) {
    const stream = await sender.openStream(taker.id, "upload");
    stream.send({ name, size: 1 });
    await assertRejects(() => stream.receive(), StreamError, "no offer");
  }
  assertEquals(await Array.fromAsync(Deno.readDir(to.path)), []);
});

Deno.test("takeFiles() keeps no file that another node is sending, or that has another size", async () => {
  await using to = await temporary();
  await using nodes = await takerAndSender(to.path);
  const { taker, sender } = nodes;
  const offer = async () => {
    const stream = await sender.openStream(taker.id, "upload");
    await stream.send({ name: "data", size: 2 });
    return stream;
  };
  const first = await offer();
  assertEquals(await first.receive(), { have: 0 });
  const second = await offer();
  await assertRejects(() => second.receive(), StreamError, "is sending it");
  await first.send(Uint8Array.of(1));
  await first.close();
  await assertRejects(() => first.receive(), StreamError, "it is incomplete");

  const third = await offer();
  assertEquals(await third.receive(), { have: 1 });
  third.send(Uint8Array.of(2, 3));
  await assertRejects(
    () => third.receive(),
    StreamError,
    "longer than offered",
  );
  const names = (await Array.fromAsync(Deno.readDir(to.path)))
    .map(({ name }) => name);
  assertEquals(names, [".data.2.part"]);
});

Deno.test("transfer.ts sends a file to another process", async () => {
  await using from = await temporary();
  await using to = await temporary();
  const bytes = await makeFile(from.path, 5_000_000);
  await using taker = start("events/transfer.ts", ["--to", to.path]);
  const [, port = ""] = await taker.line(/cluster port (\d+)/);
  const path = `${from.path}/data.bin`;
  await using sender = start("events/transfer.ts", [port, "--file", path]);
  await sender.line(/^sent .*data\.bin to .*: 5000000 bytes$/);
  await taker.line(/^took data\.bin from .*: 5000000 bytes$/);
  assertEquals(await Deno.readFile(`${to.path}/data.bin`), bytes);
  assertEquals((await sender.status).code, 0);
  taker.kill("SIGTERM");
  assertEquals((await taker.status).code, 0);
});
