import { assertEquals } from "@std/assert";
import { type Process, start } from "./_process.ts";

Deno.test("tickets.ts sells each of 100 tickets once, also if a counter is killed", async () => {
  const files = await Deno.makeTempDir();
  try {
    const run = (id: string, ...entry: string[]): Process =>
      start("stores/tickets.ts", [...entry, "--id", id, "--files", files]);
    await using a = run("a");
    const [, port = ""] = await a.line(/cluster port (\d+)/);
    await using b = run("b", port);
    await using c = run("c", port);
    await c.line(/c5 has ticket/);
    c.kill("SIGKILL");
    await c.status;
    // It serves its customers again, who keep their tickets.
    await using again = run("c", port);
    const all = [a, b, c, again];
    await Promise.all([a, b, again].map((one) => one.line(/sold out/)));
    const orders = new Map<string, string>();
    for (const line of all.flatMap(({ lines }) => lines)) {
      const [, order = "", ticket] = /^(\S+) has ticket (\d+)$/.exec(line) ??
        [];
      if (ticket === undefined) continue;
      assertEquals(orders.get(ticket) ?? order, order, `ticket ${ticket}`);
      orders.set(ticket, order);
    }
    assertEquals(orders.size, 100);
    assertEquals(new Set(orders.values()).size, 100);
  } finally {
    await Deno.remove(files, { recursive: true });
  }
});
