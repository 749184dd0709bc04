/** The rules of labels that the simulation does not reach: those of the table's format, of limits, and of costs. */
import {
  assert,
  assertEquals,
  assertGreater,
  AssertionError,
  assertRejects,
  assertThrows,
} from "@std/assert";
import { mutantTest, type Mutation } from "../../../tests/harness/_mutant.ts";
import { memoryStorage } from "../../storage/memory.ts";
import { pass, passFor, passUntil } from "../../tests/_support.ts";
import { World } from "../../tests/_world.ts";
import {
  KeyedObject,
  type LabelOptions,
  LogObject,
  objects,
  SearchError,
} from "../mod.ts";
import { internalObjects } from "../objects.ts";
import type { ObjectTable, PartitionEntry } from "../placement/table.ts";
import { withCheckedMarks } from "../placement/table_labels.ts";
import { entriesOf, labelKey } from "../replica/label_entries.ts";
import { idOf } from "../replica/rows.ts";
import { decodeTable, encodeTable } from "../wire/object_table.ts";
import { labelRulesOf } from "./label_rules.ts";
import { ALL_LABELS, covers, withCode } from "./marks.ts";
import { encodeRow, termOf } from "./row.ts";

const PARTS = { covers, withCheckedMarks };
const ENTRY: PartitionEntry = {
  owner: "a#1",
  epoch: 2,
  copies: ["a#1"],
  next: null,
  last: "b#1",
};
const TABLE: ObjectTable = {
  id: "t",
  number: 5,
  copies: 1,
  hosts: ["a#1", "b#1"],
  partitions: [ENTRY],
  minEpoch: 0,
  leaving: [],
  removed: [],
  labels: { changed: 3, names: ["state"], marks: ["state:1"] },
};

function next(change: Partial<PartitionEntry>): ObjectTable {
  return { ...TABLE, number: 6, partitions: [{ ...ENTRY, ...change }] };
}

Deno.test("a stored table may have the last owner of a marked partition only in its labels", () => {
  const bytes = encodeTable(TABLE);
  assertEquals(decodeTable(bytes), TABLE);
  const hidden = encodeTable({
    ...TABLE,
    partitions: [{ ...ENTRY, last: "" }],
  });
  const at = bytes.findIndex((byte, i) => byte !== hidden[i]);
  assertEquals(decodeTable(bytes.with(at, 0)), TABLE);
});

const RULES: Record<string, Mutation & { check(parts: typeof PARTS): void }> = {
  "a move of replicas repeats the searches that run": {
    only: ["placement/"],
    file: "table_labels.ts",
    code: "table.partitions.some(hasMoved) ||",
    fault: "",
    check({ withCheckedMarks }) {
      assertEquals(
        withCheckedMarks(next({ epoch: 3 }), TABLE).labels?.changed,
        3,
      );
      assertEquals(
        withCheckedMarks(next({ copies: ["b#1"] }), TABLE).labels?.changed,
        6,
      );
    },
  },
  "a searcher need not have the build of the owners": {
    only: ["labels/"],
    file: "marks.ts",
    code: "name !== CODE",
    fault: "true",
    check({ covers }) {
      assert(covers(withCode("state:1", 7), "state:1", ALL_LABELS));
      assert(!covers(withCode("state:1", 7), "state:2", ALL_LABELS));
    },
  },
  "lost replicas void the mark": {
    only: ["placement/"],
    file: "table_labels.ts",
    code: "|| hasLost",
    fault: "",
    check({ withCheckedMarks }) {
      assertEquals(
        withCheckedMarks(next({ epoch: 3, copies: ["b#1"] }), TABLE).labels,
        undefined,
      );
    },
  },
};

for (const [name, { check, ...fault }] of Object.entries(RULES)) {
  Deno.test(name, () => check(PARTS));
  Deno.test(mutantTest(
    `the test finds a broken rule: ${name}`,
    { ...fault, folder: "node/objects/" },
    [fault.file],
    (mutant) => {
      assertThrows(() => check({ ...PARTS, ...mutant }), AssertionError);
    },
  ));
}

const OPTIONS: LabelOptions = {
  labels: (store) => ({ state: store.get<string>("state") }),
};

/** One server, which each start replaces. */
class Shop extends World {
  readonly storage = memoryStorage();
  /** The constructors and hooks that have run. */
  readonly ran: string[] = [];
  stop = (): Promise<void> => Promise.resolve();

  async start(options: Partial<LabelOptions>, timeout = 30_000) {
    await this.stop();
    const { ran } = this;
    class Order extends LogObject<string> {
      readonly number = ran.push("new");
      put(state: string, alarm: number | null = null): void {
        this.store.set("state", state);
        this.setAlarm(alarm);
      }
      note(count: number): void {
        for (let n = 0; n < count; n++) this.log.append("x".repeat(50_000));
      }
      trim(): void {
        this.log.trim(Infinity);
      }
      erase(): void {
        this.store.clear();
      }
      remove(): void {
        this.store.delete("state");
      }
      override onAlarm(): void {
        ran.push(`alarm of ${this.key}`);
      }
    }
    const { node, log } = this.add("a", {
      storage: this.storage,
      voters: ["a"],
    });
    const orders = node.use(
      "orders",
      internalObjects(
        Order,
        { timeout },
        { partitions: 4 },
        undefined,
        labelRulesOf(options),
      ),
    );
    this.stop = () => this.wait(node.close());
    await this.wait(node.start());
    return { orders, log };
  }

  wait<T>(promise: Promise<T>): Promise<T> {
    return passFor(this.clock, promise);
  }
}

Deno.test("relabelling has a bounded rate, shows its progress, and runs no code of the class", async () => {
  await using shop = new Shop();
  const { orders: plain } = await shop.start({});
  await shop.wait(
    Promise.all(
      Array.from({ length: 800 }, (_, n) => plain.get(`${n}`).put("open")),
    ),
  );
  await shop.wait(plain.get("7").put("open", Date.UTC(2026, 0, 1) + 60_000));
  shop.ran.length = 0;
  const { orders } = await shop.start(OPTIONS, 200);
  await passUntil(shop.clock, () => orders.counters.relabelled !== 0);
  const start = shop.clock.now();
  const where = { state: "open" };
  const error = await assertRejects(
    () => shop.wait(orders.count(where)),
    SearchError,
    "only 0 of 4 partitions",
  );
  assertEquals(
    [error.reason, orders.counters.unlabelledPartitions],
    ["incomplete", 4],
  );
  const page = await shop.wait(orders.find(where, { partial: true }));
  assertEquals([page.isPartial, page.items.length], [true, 50]);
  await passUntil(shop.clock, () => orders.counters.unlabelledPartitions === 0);
  assertGreater(shop.clock.now() - start, 380);
  assertEquals(await shop.wait(orders.count(where)), 800);
  assertEquals([orders.counters.objects, shop.ran], [0, []]);
  await pass(shop.clock, 60_000);
  assertEquals(shop.ran, ["new", "alarm of 7"]);
});

Deno.test("the first search after a start waits for the check of stored labels", async () => {
  await using shop = new Shop();
  const withRegion = (region?: string): LabelOptions => ({
    labels: () => ({ state: "open", region }),
  });
  const before = await shop.start(withRegion());
  await shop.wait(before.orders.get("a").put("open"));
  const { orders, log } = await shop.start(withRegion("eu"));
  assertEquals(await shop.wait(orders.count({ region: "eu" })), 1);
  assert(
    log.of("warn").some((line) => line.includes("outdated labels (region)")),
  );
});

/** Stores open orders with the labels of `OPTIONS`. */
async function fill(shop: Shop, length: number): Promise<void> {
  const { orders } = await shop.start(OPTIONS);
  for (let at = 0; at < length; at += 500) {
    const keys = Array.from({ length: 500 }, (_, n) => `${at + n}`);
    await shop.wait(
      Promise.all(keys.map((key) => orders.get(key).put("open"))),
    );
  }
}

Deno.test("a changed function that affects one key needs no new version", async () => {
  await using shop = new Shop();
  await fill(shop, 1_000);
  const { orders, log } = await shop.start({
    labels: (_, key) => ({ state: key === "777" ? "late" : "open" }),
  });
  assertEquals(await shop.wait(orders.count({ state: "late" })), 1);
  assertEquals(log.of("warn"), []);
});

Deno.test("a build that changes no label delays searches, but does not stop them for its whole check", async () => {
  await using shop = new Shop();
  await fill(shop, 1_000);
  const minified: LabelOptions = {
    labels: (s) => ({ state: s.get<string>("state") }),
  };
  // Searches wait for half of this timeout, and the check takes 500 ms.
  const { orders } = await shop.start(minified, 400);
  await passUntil(shop.clock, () => orders.counters.unlabelledPartitions !== 0);
  assertEquals(await shop.wait(orders.count({ state: "open" })), 1_000);
  assertGreater(orders.counters.unlabelledPartitions ?? 0, 0);
  await passUntil(shop.clock, () => orders.counters.unlabelledPartitions === 0);
  const again = await shop.start(minified);
  await passUntil(shop.clock, () => again.orders.counters.ownedPartitions > 0);
  assertEquals(again.orders.counters.unlabelledPartitions, 0);
});

const THROWING: LabelOptions = {
  labels(): never {
    throw new Error("no address");
  },
};

Deno.test("a deploy that fixes the function repairs its failures, without a scan", async () => {
  await using shop = new Shop();
  const before = await shop.start(THROWING);
  await shop.wait(Promise.all(
    Array.from(
      { length: 100 },
      (_, n) => before.orders.get(`${n}`).put("open"),
    ),
  ));
  const { orders, log } = await shop.start(OPTIONS);
  await pass(shop.clock, 3_000);
  assertEquals(await shop.wait(orders.count({ state: "open" })), 100);
  assertEquals([orders.counters.relabelled, log.of("warn")], [0, []]);
});

Deno.test("a changed function that throws for stored objects warns", async () => {
  await using shop = new Shop();
  const before = await shop.start(OPTIONS);
  await shop.wait(before.orders.get("a").put("open"));
  const { orders, log } = await shop.start(THROWING);
  assertEquals(await shop.wait(orders.count({ state: "open" })), 1);
  assert(log.of("warn").some((line) => line.includes("no address")));
});

Deno.test("an object with only a log has labels until it is erased", async () => {
  await using shop = new Shop();
  const { orders: plain } = await shop.start({});
  const lengths = { short: 1, long: 9, trimmed: 1 };
  for (const [key, length] of Object.entries(lengths)) {
    await shop.wait(plain.get(key).note(length));
  }
  await shop.wait(plain.get("trimmed").trim());
  const { orders } = await shop.start({ labels: () => ({ state: "new" }) });
  await shop.wait(orders.get("added").note(1));
  let left = 4;
  for (const key of [...Object.keys(lengths), "added"]) {
    assertEquals(await shop.wait(orders.count({ state: "new" })), left--);
    await shop.wait(orders.get(key).erase());
  }
  await pass(shop.clock, 3_000);
  assertEquals(await shop.wait(Array.fromAsync(orders.keys())), []);
});

Deno.test("labels do not keep a key alive, also after the option is removed", async () => {
  await using shop = new Shop();
  const before = await shop.start(OPTIONS);
  for (const key of ["a", "b"]) {
    await shop.wait(before.orders.get(key).put("open"));
  }
  await shop.wait(before.orders.get("a").remove());
  const { orders } = await shop.start({});
  await shop.wait(orders.get("b").remove());
  assertEquals(await shop.wait(Array.fromAsync(orders.keys())), []);
});

Deno.test("a search for two common labels names its index, and a rare label needs none", async () => {
  await using shop = new Shop();
  const first = await shop.start(OPTIONS);
  await shop.wait(first.orders.count({ state: "open" }));
  await shop.stop();
  const table = await shop.storage.open({ cluster: "test", name: "orders" });
  await table.commit(
    Array.from({ length: 50_000 }, (_, time) => {
      const labels = time === 0
        ? { a: 1, rare: 1 }
        : { [time % 2 ? "a" : "b"]: 1 };
      const terms = Object.keys(labels).map((name) => termOf([name], labels));
      return entriesOf(
        labelKey(idOf(0, `${time}`)),
        encodeRow({ time, labels, terms }),
      );
    }).flat().map((key) => ({ key, value: new Uint8Array(0) })),
  );
  await table.close();
  const { orders } = await shop.start(OPTIONS);
  const error = await assertRejects(
    () => shop.wait(orders.find({ b: 1, a: 1 })),
    SearchError,
    'add ["a","b"] to',
  );
  assertEquals(error.reason, "index");
  assertEquals(await shop.wait(orders.count({ a: 1, rare: 1 })), 1);
  assertEquals(await shop.wait(orders.count({ a: 1 })), 25_001);
});

Deno.test("malformed options of labels are refused", () => {
  const all: object[] = [
    { labels: {} },
    { labels: undefined, indexes: [] },
    { indexes: ["a", "b"] },
    { indexes: [["a", "a"]] },
    { labelVersions: 2 },
    { labelVersions: { a: "2" } },
  ];
  for (const options of all) {
    assertThrows(
      () => objects(class extends KeyedObject {}, { ...OPTIONS, ...options }),
      TypeError,
      "Cannot use labels",
    );
  }
});

Deno.test("searches can be aborted, and a burst of them waits its turn", async () => {
  await using shop = new Shop();
  const { orders } = await shop.start(OPTIONS);
  const where = { state: "open" };
  await shop.wait(orders.count(where));
  const abort = new AbortController();
  const others = Array.from({ length: 2_000 }, () => orders.count(where));
  const aborted = orders.find(where, { signal: abort.signal });
  abort.abort(new Error("enough"));
  await assertRejects(() => shop.wait(aborted), Error, "enough");
  await shop.wait(Promise.all(others));
  assertEquals(await shop.wait(orders.count(where)), 0);
});
