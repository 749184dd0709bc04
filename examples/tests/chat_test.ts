import { assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { memory } from "@devts/devts/transport/memory";
import { start } from "./_process.ts";
import { greet, meet, silent } from "./_support.ts";
import { chat, type ChatEvents } from "../events/chat.ts";

Deno.test("chat() prints the lines of others with their names", async () => {
  const { ada, bob } = await greet("memory://ada", { transport: memory() });
  assertEquals(ada, ["* b is here", "b: hi"]);
  assertEquals(bob, ["* Ada is here", "Ada: hello"]);
});

Deno.test("chat() replaces control characters", async () => {
  const options = { cluster: "test", transport: memory(), logger: silent };
  await using ada = createNode<ChatEvents>(options);
  await using bob = createNode<ChatEvents>({ ...options, meta: "b\x07b" });
  const { promise: received, resolve } = Promise.withResolvers<void>();
  const lines: string[] = [];
  chat(ada, (line) => lines.push(line));
  ada.on("say", () => resolve());
  await ada.listen("memory://ada");
  await meet(bob, ada);
  await bob.emit("say", "\x1b[2Jhi");
  await received;
  assertEquals(lines, ["* b\uFFFDb is here", "b\uFFFDb: \uFFFD[2Jhi"]);
});

Deno.test("chat.ts sends typed lines and prints those of others", async () => {
  await using ada = start("events/chat.ts", ["--name", "Ada"]);
  const [, port = ""] = await ada.line(/cluster port (\d+)/);
  await using bob = start("events/chat.ts", [port, "--name", "Bob"]);
  await ada.line(/^\* Bob is here$/);
  await ada.type("hello");
  await bob.line(/^Ada: hello$/);
});

Deno.test("chat.ts ends with its input", async () => {
  await using ada = start("events/chat.ts", []);
  await ada.line(/cluster port/);
  await ada.endInput();
  assertEquals((await ada.status).code, 0);
});
