import { assertEquals } from "@std/assert";
import { node, Page } from "./_page.ts";
import type { Trend } from "../../trends.ts";

/** Returns a queue with its sizes at intervals of 30 s, the present one last. */
function queue(wait: number, ...sizes: number[]): Trend {
  const past = sizes.map((size, at) =>
    [(sizes.length - 1 - at) * 30_000, size] as const
  );
  const count = past.pop()?.[1] ?? 0;
  return { kind: "queue", name: "mails", count, wait, past };
}

async function pageWith(...trends: Trend[]): Promise<Page> {
  const page = new Page();
  await page.show({ nodes: [node("ada", {})], links: [], trends });
  return page;
}

Deno.test("the dashboard tells growing, stuck and shrinking backlogs apart, the worst first", async () => {
  const page = await pageWith(
    queue(90_000, 0, 900, 600, 300),
    queue(90_000, 0, 5, 5, 5),
    queue(20_000, 0, 0, 40, 80),
    { kind: "blocked", name: "checkout", count: 1, wait: null, past: [] },
  );
  assertEquals(page.list("trends"), [
    "growing Queue mails 80 ready jobs +80 in 1 min, oldest 20 s",
    "stuck Queue mails 5 ready jobs oldest 1 min",
    "stuck Workflow checkout 1 blocked run",
    "shrinking Queue mails 300 ready jobs −600 in 1 min, oldest 1 min",
  ]);
  assertEquals(page.list("problems"), []);
  const bars = page.all("#trends li:first-child i").slice(-5);
  assertEquals(
    bars.map((bar) => bar.style.height),
    ["0%", "0%", "50%", "50%", "100%"],
  );
});

Deno.test("a queue that keeps up is not shown, however long it is", async () => {
  const page = await pageWith(queue(800, 100, 3_000, 5_000));
  assertEquals(page.list("trends"), []);
  assertEquals(page.text("problems"), "No problems.");
});

Deno.test("the dashboard does not say that nothing is stuck while a queue does not answer", async () => {
  const page = new Page();
  const queues = [{ name: "mails", counts: null, stats: null, failed: [] }];
  await page.keep({
    nodes: [node("ada", {})],
    links: [],
    queues,
    trends: [{ ...queue(0), count: null }],
  });
  assertEquals(page.text("problems"), "The queue mails does not answer");
});
