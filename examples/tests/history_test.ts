import { start } from "./_process.ts";

Deno.test("history.ts prints to a late member what was said, and what follows", async () => {
  await using ada = start("events/history.ts", ["--name", "Ada"]);
  const [, port = ""] = await ada.line(/cluster port (\d+)/);
  await ada.type("hello");
  await ada.type("is anybody here?");
  await ada.line(/^Ada: is anybody here\?$/);
  await using bob = start("events/history.ts", [port, "--name", "Bob"]);
  await bob.line(/^Ada: hello$/);
  await bob.line(/^Ada: is anybody here\?$/);
  await bob.type("yes");
  await ada.line(/^Bob: yes$/);
  await bob.line(/^Bob: yes$/);
});
