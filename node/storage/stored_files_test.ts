/**
 * Files of earlier versions still open.
 *
 * - Format 3 of the rows, version 1 of the tables: two runs of a node wrote `closed.db`. The
 *   process that wrote the others was killed after its last commit, so some of their rows are in
 *   write-ahead logs.
 * - Format 4, in which entries expire, and format 1 of voters: three nodes wrote a file of state
 *   and one of their voter each, and left in order.
 */
import { assert, assertEquals } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { incarnationAt } from "@devts/routing";
import { systemClock } from "@devts/routing/clock";
import { Log } from "../tests/_support.ts";
import { incarnationsFrom, World } from "../tests/_world.ts";
import { coordination } from "../coordination/mod.ts";
import {
  boundedCounters,
  counter,
  log,
  map,
  multiRegister,
  register,
  set,
  upDownCounter,
} from "../state/mod.ts";
import { sqlite } from "./sqlite.ts";

const ENTRIES: readonly (readonly [key: string, value: unknown])[] = [
  ["text", "blue"],
  ["empty text", ""],
  ["long text", "ä🦕".repeat(500)],
  ["whole", 42],
  ["negative", -7],
  ["fraction", 3.25],
  ["largest safe", Number.MAX_SAFE_INTEGER],
  ["infinity", Infinity],
  ["true", true],
  ["null", null],
  ["bigint", 2n ** 60n],
  ["smallest bigint", -(2n ** 63n)],
  ["bytes", new Uint8Array([0, 1, 127, 128, 255])],
  ["no bytes", new Uint8Array(0)],
  ["date as text", "2009-02-13T23:31:30.123Z"],
  ["nested", {
    user: { name: "Zoë", tags: ["a", "b", []], at: 1_766_000_000_000 },
    data: new Uint8Array([9]),
    none: null,
  }],
  ["list", [1, "two", { three: 3n }, [4, [5]]]],
  ["", "the key is empty"],
  ["schlüssel", 1],
  ["鍵/🦕/ключ", 2],
  ["a\u0301", "two code points"],
  ["\u00e1", "one code point"],
  ["\0", "a zero"],
  ["k".repeat(1_024), "the longest key"],
  ["written again", "second"],
];

/** Runs a check with a folder that has copies of the files of a format. */
async function withFiles(
  format: number,
  check: (folder: string) => Promise<void>,
): Promise<void> {
  const files = new URL(`./testdata/format_${format}/`, import.meta.url);
  const folder = await Deno.makeTempDir();
  for await (const { name } of Deno.readDir(files)) {
    await Deno.writeFile(
      `${folder}/${name}`,
      await Deno.readFile(new URL(name, files)),
    );
  }
  await check(folder);
  await Deno.remove(folder, { recursive: true });
}

/** Runs a check with a node and copies of the files of format 3. */
function withNode(
  id: string,
  check: (node: Node, folder: string) => Promise<void>,
): Promise<void> {
  return withFiles(3, async (folder) => {
    await using node = createNode({ cluster: "compat", id, logger: new Log() });
    await check(node, folder);
  });
}

for (const id of ["writer", "another"]) {
  Deno.test(`sqlite() reads all of a file of format 3 as node "${id}"`, async () => {
    await withNode(id, async (node, folder) => {
      const options = { storage: sqlite(`${folder}/closed.db`) };
      const entries = node.use("entries", map<unknown>(options));
      const visits = node.use("visits", counter(options));
      const balance = node.use("balance", upDownCounter(options));
      const tags = node.use("tags", set(options));
      const settings = node.use("settings", register<unknown>(options));
      const several = node.use("several", multiRegister<string>(options));
      await Promise.all(
        [entries, visits, balance, tags, settings, several]
          .map(({ ready }) => ready),
      );
      assertEquals(new Map(entries.entries()), new Map(ENTRIES));
      assertEquals([visits.value, balance.value], [142, -15]);
      assertEquals(
        [...tags.values()].sort(),
        ["grün", "rot", "x y", "🦕"],
      );
      assertEquals(settings.get(), { theme: "dark", size: 3 });
      assertEquals(several.get(), ["kept"]);
      await visits.add(5, { durability: "fsync" });
      assertEquals(visits.value, 147);
    });
  });
}

Deno.test("sqlite() reads all of the files of a killed process", async () => {
  await withNode("killed", async (node, folder) => {
    const entries = node.use(
      "entries",
      map<number>({ storage: sqlite(`${folder}/killed.db`) }),
    );
    const visits = node.use(
      "visits",
      counter({ storage: sqlite(`${folder}/killed_counter.db`) }),
    );
    await Promise.all([entries.ready, visits.ready]);
    const expected = new Map([["last", -1]]);
    for (let i = 0; i < 500; i++) expected.set(`key ${i}`, i);
    assertEquals(new Map(entries.entries()), expected);
    assertEquals(visits.value, 500);
  });
});

const VOTERS = ["app-0", "app-1", "app-2"];
const SESSIONS: readonly (readonly [key: string, value: unknown])[] = [
  ["user/1", { name: "Zoë", cart: [3, 4] }],
  ["user/2", { name: "Åsa", cart: [] }],
  ["user/ключ", 7n],
  ["kept", "an entry without an end"],
];
const LINES: readonly unknown[] = [
  "first",
  { second: true },
  new Uint8Array([1, 2, 3]),
  "äöü🦕",
  5,
];

Deno.test("sqlite() reads all of the files of format 4, and of voters", async () => {
  await withFiles(4, async (folder) => {
    const world = new World();
    const clock = systemClock();
    // The day after they were written. Some entries expire in 2126.
    const day = Date.UTC(2026, 11, 25);
    const nodes = VOTERS.map((id) => {
      const { node } = world.add(id, {
        cluster: "compat",
        clock,
        wallClock: () => day + clock.now(),
        incarnations: incarnationsFrom(incarnationAt(day)),
      });
      const storage = sqlite(`${folder}/${id}.db`);
      const limits = { limit: 100, replicas: VOTERS };
      const voter = sqlite(`${folder}/${id}.voter.db`);
      return {
        node,
        sessions: node.use("sessions", map<unknown>({ storage })),
        lines: node.use("lines", log<unknown>({ storage })),
        tickets: node.use("tickets", boundedCounters({ storage, ...limits })),
        one: node.use("one", coordination({ voters: VOTERS, storage: voter })),
      };
    });
    // Each alone, before they meet.
    for (const { sessions, lines, tickets } of nodes) {
      await Promise.all([sessions.ready, lines.ready, tickets.ready]);
      assertEquals(new Map(sessions.entries()), new Map(SESSIONS));
      const found: unknown[] = [];
      for await (const { value } of lines.read()) {
        if (found.push(value) === LINES.length) break;
      }
      assertEquals(found, LINES);
    }
    for (const { node } of nodes) {
      await node.listen(`memory://${node.id}`);
      await node.join("memory://app-0");
    }
    await Promise.all(nodes.map(({ node }) => node.ready({ members: 2 })));
    const one = nodes[0]?.one;
    assert(one);
    await one.ready;
    const address = await one.get("leader/address");
    assertEquals(address?.value, "tcp://10.0.0.7:7946");
    const settings = await one.get("settings");
    assertEquals(settings?.value, { theme: "dark", size: 3 });
    assertEquals(await one.add("stock", 1), 13);
    const due = new Date("2026-12-01T02:00:00Z");
    assertEquals(await one.once("report", () => {}, { due }), false);
    // 37 of 100 tickets were taken.
    let left = 0;
    for (const { tickets } of nodes) {
      while (await tickets.take("concert")) left++;
    }
    assertEquals(left, 63);
    await Promise.all(nodes.map(({ node }) => node.close()));
  });
});
