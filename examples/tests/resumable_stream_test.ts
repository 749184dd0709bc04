import { assertEquals, assertMatch } from "@std/assert";
import { type Process, start } from "./_process.ts";

interface Server {
  readonly process: Process;
  readonly clusterPort: string;
  readonly url: string;
}

async function server(id: string, ...args: string[]): Promise<Server> {
  const process = start("integrations/resumable_stream.ts", [
    `--id=${id}`,
    ...args,
  ]);
  const [, clusterPort = ""] = await process.line(/cluster port (\d+)/);
  const [, url = ""] = await process.line(/serves on (\S+)/);
  return { process, clusterPort, url };
}

/** Reads the first characters of an answer, and closes the connection. */
async function beginning(url: string, length: number): Promise<string> {
  const { body } = await fetch(url);
  let text = "";
  for await (const part of body!.pipeThrough(new TextDecoderStream())) {
    text += part;
    if (text.length >= length) break;
  }
  return text;
}

Deno.test("resumable_stream.ts continues an answer at another server, also after a kill", async () => {
  const one = await server("one");
  await using _one = one.process;
  const two = await server("two", one.clusterPort);
  await using _two = two.process;
  await one.process.line(/joined/);

  let text = await beginning(`${one.url}answer`, 30);
  for (const { url } of [two, one, two]) {
    text += await beginning(`${url}answer?after=${text.length}`, 30);
  }
  const words = text.trimEnd().split(" ");
  assertEquals(words, words.map((_, index) => `one:${index + 1}`));

  one.process.kill("SIGKILL");
  await one.process.status;
  assertMatch(await beginning(`${two.url}answer`, 6), /^two:1 /);

  two.process.kill("SIGTERM");
  assertEquals((await two.process.status).code, 0);
});
