import { assertEquals, assertRejects } from "@std/assert";
import { DialLine } from "./dial_line.ts";

Deno.test("DialLine lets 16 dials run at a time, and the others in their order", async () => {
  const line = new DialLine();
  const started: number[] = [];
  const dials = Array.from({ length: 20 }, async (_, i) => {
    const leave = await line.enter();
    started.push(i);
    return leave;
  });
  const first = await Promise.all(dials.slice(0, 16));
  assertEquals(started.length, 16);
  for (const leave of first) {
    leave();
    leave(); // has no further effect
  }
  for (const leave of await Promise.all(dials.slice(16))) leave();
  assertEquals(started, [...started.keys()]);
});

Deno.test("DialLine begins other dials while hosts do not answer, and none that is aborted", async () => {
  const line = new DialLine();
  const silent = await Promise.all(
    Array.from({ length: 16 }, () => line.enter()),
  );
  const controller = new AbortController();
  const aborted = assertRejects(() => line.enter(controller.signal));
  const next = line.enter();
  controller.abort(new Error("enough"));
  await aborted;
  (await next)();
  for (const leave of silent) leave();
});
