/** The conformance suite of `Replica`: what an owner relies on, whichever backend stores its keys. */
import { assert, assertEquals } from "@std/assert";
import type { Version } from "../wire/object_versions.ts";
import {
  type Answer,
  isOk,
  type KeysWithResults,
  type Replica,
  type Row,
  type Selection,
  type SentChange,
  type Term,
} from "../wire/replica.ts";

/** One replica, as two owners reach it. */
export type Owners = readonly [first: Replica, second: Replica];

export const FIRST: Term = { partition: 3, epoch: 1, table: 1 };
export const SECOND: Term = { ...FIRST, epoch: 2 };
const OK = { ok: true } as const;

/** Returns a change that sets rows to strings, or deletes them with `null`. */
export function changeOf(
  term: Term,
  key: string,
  from: Version | null,
  n: number,
  values: Readonly<Record<string, string | null>>,
  more: { size?: number; alarm?: number; piece?: number; isLast?: boolean } =
    {},
): SentChange {
  const { size = 10, alarm = 0, piece = 0, isLast = true } = more;
  const rows = Object.entries(values).map(([name, value]): Row => [
    name,
    value === null ? null : new TextEncoder().encode(value),
  ]);
  const head = { version: [term.epoch, n] as const, size, alarm };
  return { term, key, from, head, rows, piece, isLast, size: 100 };
}

/** Returns the answer to a single change. */
export async function write(
  replica: Replica,
  change: SentChange,
): Promise<Answer<true>> {
  return (await replica.write([change]))?.[0] ?? null;
}

/** Returns all rows of a key, as an owner loads them. */
export async function load(
  replica: Replica,
  term: Term,
  key: string,
): Promise<Record<string, string>> {
  const { version } = valueOf(await replica.head(term, key));
  const rows = await all((last?: Row) =>
    replica.rows(term, key, version, last?.[0] ?? "")
  );
  return Object.fromEntries(
    rows.map((
      [name, value],
    ) => [name, new TextDecoder().decode(value ?? undefined)]),
  );
}

/** Returns the first selected rows of the key `k`, as `NAME=VALUE`, and then `…` if there may be more. */
async function select(
  replica: Replica,
  selection: Selection,
): Promise<string[]> {
  assert(replica.select);
  const { rows, isComplete } = valueOf(
    await replica.select(FIRST, "k", selection),
  );
  const texts = rows.map(([name, value]) =>
    `${name}=${value && new TextDecoder().decode(value)}`
  );
  return isComplete ? texts : [...texts, "…"];
}

function valueOf<T>(answer: Answer<T>): T {
  if (!isOk(answer)) throw new Error(`Refused: ${JSON.stringify(answer)}`);
  return answer.ok;
}

async function all<T>(
  read: (last?: T) => Promise<Answer<readonly T[]>>,
): Promise<T[]> {
  const items: T[] = [];
  for (;;) {
    const page = valueOf(await read(items.at(-1)));
    if (page.length === 0) return items;
    items.push(...page);
  }
}

/** Each fact gets an empty replica, whose first owner has sealed it. */
const FACTS: Readonly<Record<string, (owners: Owners) => Promise<void>>> = {
  async "has no version of a key that was never written"([one]) {
    assertEquals(await one.head(FIRST, "k"), {
      ok: { version: [0, 0], size: 0, alarm: 0 },
    });
  },
  async "applies changes in order, and gives them to the next owner"(
    [one, two],
  ) {
    const answers = await one.write([
      changeOf(FIRST, "k", [0, 0], 1, { da: "1", db: "2" }),
      changeOf(FIRST, "k", [1, 1], 2, { da: null, dc: "3" }),
    ]);
    assertEquals(answers, [OK, OK]);
    assertEquals(await two.seal(SECOND, true), OK);
    assertEquals(await load(two, SECOND, "k"), { db: "2", dc: "3" });
  },
  async "tells only the owner of a partition without keys that it is empty"(
    [one, two],
  ) {
    if (!one.isEmpty || !two.isEmpty) return;
    assertEquals(await one.isEmpty(FIRST), true);
    assertEquals(await two.isEmpty(SECOND), false);
    await write(one, changeOf(FIRST, "k", [0, 0], 1, { da: "1" }));
    await two.seal(SECOND, true);
    assertEquals(await two.isEmpty(SECOND), false);
  },
  async "fences an earlier owner"([one, two]) {
    await two.seal(SECOND, true);
    const above = { above: 2 };
    assertEquals(
      await write(one, changeOf(FIRST, "k", [0, 0], 1, { da: "1" })),
      above,
    );
    assertEquals(await one.confirm(FIRST), above);
    assertEquals(await one.head(FIRST, "k"), above);
    assertEquals(await one.list(FIRST, "", ""), above);
    assertEquals(
      await one.select?.(FIRST, "k", { names: ["da"], maxBytes: 1 }),
      above,
    );
    assertEquals(await one.seal(FIRST, true), above);
    assertEquals(valueOf(await two.head(SECOND, "k")).version, [0, 0]);
  },
  async "answers no reads of an owner that has not sealed it"([, two]) {
    assertEquals(await two.head(SECOND, "k"), "unsealed");
  },
  async "ignores a repeated change, and refuses one after a gap"([one]) {
    const first = changeOf(FIRST, "k", [0, 0], 1, { da: "1" });
    await write(one, first);
    await write(one, changeOf(FIRST, "k", [1, 1], 2, { da: "2" }));
    assertEquals(await write(one, first), OK);
    assertEquals(
      await write(one, changeOf(FIRST, "k", [1, 3], 4, { da: "4" })),
      "behind",
    );
    assertEquals(await load(one, FIRST, "k"), { da: "2" });
  },
  async "replaces all rows with a change from no version"([one]) {
    await write(one, changeOf(FIRST, "k", [0, 0], 1, { da: "1" }));
    assertEquals(
      await write(one, changeOf(FIRST, "k", null, 5, { db: "2" })),
      OK,
    );
    assertEquals(await load(one, FIRST, "k"), { db: "2" });
  },
  async "applies the pieces of a change together, at the last one"([one]) {
    const piece = (piece: number, isLast: boolean): SentChange =>
      changeOf(FIRST, "k", null, 1, { [`d${piece}`]: "x" }, { piece, isLast });
    assertEquals(await write(one, piece(0, false)), OK);
    assertEquals(await write(one, piece(1, false)), OK);
    assertEquals(valueOf(await one.head(FIRST, "k")).version, [0, 0]);
    assertEquals(await write(one, piece(2, true)), OK);
    assertEquals(await load(one, FIRST, "k"), { d0: "x", d1: "x", d2: "x" });
  },
  async "returns a large key in pages, and only in the version that was asked for"(
    [one],
  ) {
    const values = Object.fromEntries(
      Array.from({ length: 50 }, (_, i) => [`d${i}`, `${i}`.repeat(60_000)]),
    );
    await write(one, changeOf(FIRST, "k", [0, 0], 1, values, { size: 5e6 }));
    assertEquals(await load(one, FIRST, "k"), values);
    assertEquals(await one.rows(FIRST, "k", [1, 9], ""), "behind");
  },
  async "keeps keys and names of any characters and length apart"([one]) {
    const texts = [
      "a\0",
      "a\x01",
      "a\x01\x01",
      "'\\\"",
      "😀".repeat(510) + "a",
      "😀".repeat(510) + "b",
    ];
    const rows = Object.fromEntries(texts.map((text) => [`d${text}`, text]));
    for (const [i, key] of texts.entries()) {
      await write(
        one,
        changeOf(FIRST, key, [0, 0], i + 1, { ...rows, d: key }),
      );
    }
    for (const key of texts) {
      assertEquals(await load(one, FIRST, key), { ...rows, d: key });
    }
    const listed = await all((last?: readonly [string, unknown]) =>
      one.list(FIRST, "", last?.[0] ?? "")
    );
    assertEquals(listed.map(([key]) => key), texts.toSorted());
  },
  async "selects rows by their names, up to a length"([one]) {
    const long = `d${"😀".repeat(510)}`;
    const rows = { da: "1", "db\0": "22", dc: "", [long]: "4" };
    await write(one, changeOf(FIRST, "k", [0, 0], 1, rows));
    await write(one, changeOf(FIRST, "kd", [0, 0], 2, { x: "other" }));
    const names = ["dc", "dx", "db\0", long, "da"];
    assertEquals(
      await select(one, { names, maxBytes: 100 }),
      ["dc=", "dx=null", "db\0=22", `${long}=4`, "da=1"],
    );
    assertEquals(
      await select(one, { names, maxBytes: 1 }),
      ["dc=", "dx=null", "db\0=22", "…"],
    );
  },
  async "selects a range in both directions, up to a number and a length"(
    [one],
  ) {
    const rows = {
      da: "0",
      db: "1",
      "db\0": "22",
      "d\uffff": "3",
      "d😀": "4",
      e: "5",
    };
    await write(one, changeOf(FIRST, "k", [0, 0], 1, { ...rows, dc: "gone" }));
    await write(one, changeOf(FIRST, "k", [1, 1], 2, { dc: null }));
    const range = { from: "db", to: "e", limit: 10, maxBytes: 100 };
    const all = ["db=1", "db\0=22", "d\uffff=3", "d😀=4"];
    for (const isReversed of [false, true]) {
      const [a, b, ...rest] = isReversed ? all.toReversed() : all;
      const read = (more: object): Promise<unknown[]> =>
        select(one, { ...range, isReversed, ...more });
      assertEquals(await read({}), [a, b, ...rest]);
      assertEquals(await read({ limit: 1 }), [a, "…"]);
      assertEquals(await read({ maxBytes: 2 }), [a, b, "…"]);
      assertEquals(await read({ after: b?.split("=")[0] }), rest);
      assertEquals(
        await read({ isNamesOnly: true, maxBytes: 1 }),
        [a, b, ...rest].map((row) => row?.replace(/\d+$/, "")),
      );
      assertEquals(await read({ from: "dc", to: "dd" }), []);
    }
  },
  async "selects each row of a long range once, also with long names"([one]) {
    const names = Array.from(
      { length: 3_000 },
      (_, i) => `dx/${i % 100 === 0 ? "y".repeat(600) : ""}${i}`,
    );
    const rowsOf = (
      some: string[],
      value: string | null,
    ): Record<string, string | null> =>
      Object.fromEntries(some.map((name) => [name, value]));
    await write(
      one,
      changeOf(FIRST, "k", [0, 0], 1, rowsOf(names, "x".repeat(400))),
    );
    await write(
      one,
      changeOf(FIRST, "k", [1, 1], 2, rowsOf(names.splice(0, 1_500), null)),
    );
    for (const isReversed of [false, true]) {
      const range = {
        from: "dx/",
        to: "dx0",
        limit: 94,
        maxBytes: 1e6,
        isReversed,
      };
      const rows = await all(async (last?: Row) => {
        const answer = await one.select?.(FIRST, "k", {
          ...range,
          after: last?.[0],
        });
        return { ok: valueOf(answer ?? null).rows };
      });
      assertEquals(rows.map(([name]) => name).sort(), names.toSorted());
    }
  },
  async "lists the keys with a prefix, and alarms by their time"([one]) {
    const keys = Array.from({ length: 450 }, (_, i) => `a${1_000 + i}`);
    await one.write(
      [...keys, "b"].map((key, i) =>
        changeOf(
          FIRST,
          key,
          [0, 0],
          i + 1,
          { da: "" },
          { alarm: 1_000 - (i >> 1) },
        )
      ),
    );
    const listed = await all((last?: readonly [string, unknown]) =>
      one.list(FIRST, "a", last?.[0] ?? "")
    );
    assertEquals(listed.map(([key]) => key), keys);
    const alarms = await all((last?: readonly [string, number]) =>
      one.alarms(FIRST, last ?? null, 990)
    );
    assertEquals(alarms.length, 431);
    assertEquals(alarms.slice(0, 3), [
      ["b", 775],
      ["a1448", 776],
      ["a1449", 776],
    ]);
  },
  async "gives the results of an emptied key to the next owner"([one, two]) {
    await write(one, changeOf(FIRST, "k", [0, 0], 1, { da: "100" }));
    const emptied = { da: null, r0: "paid 100" };
    await write(one, changeOf(FIRST, "k", [1, 1], 2, emptied, { size: 0 }));
    assertEquals(await two.seal(SECOND, true), OK);
    assertEquals(await load(two, SECOND, "k"), { r0: "paid 100" });
    assertEquals(await two.forget(SECOND, "k", [1, 2]), OK);
    assertEquals(await two.list(SECOND, "", ""), { ok: [] });
  },
  async "finds each key with results, also among many without"([one, two]) {
    const keys = Array.from({ length: 900 }, (_, i) => `k\0${1_000 + i}`);
    const hasResult = (i: number): boolean => i < 2 || i > 600;
    await one.write(
      keys.map((key, i) =>
        changeOf(
          FIRST,
          key,
          [0, 0],
          i + 1,
          { ...i > 0 && { dr: "" }, ...hasResult(i) && { r0: "", r1: "" } },
          { size: i },
        )
      ),
    );
    await two.seal(SECOND, true);
    const found: string[] = [];
    for (let after: string | null = ""; after !== null;) {
      const page: KeysWithResults = valueOf(
        await two.keysWithResults?.(SECOND, after) ?? null,
      );
      found.push(...page.keys);
      after = page.end;
    }
    assertEquals(found.sort(), keys.filter((_, i) => hasResult(i)));
  },
  async "inserts only new keys, and only for the owner"([one, two]) {
    if (!one.insert) return;
    const long = `d\0"{${"x".repeat(600)}`;
    const keyOf = (
      key: string,
      byte: number,
    ) => ({
      key,
      size: 9,
      alarm: byte,
      rows: [["da", new Uint8Array(0)], [long, Uint8Array.of(byte)]],
    } as const);
    assertEquals(
      await one.insert(FIRST, 1, [keyOf("k", 97), keyOf("\0,", 98)]),
      OK,
    );
    assertEquals(await load(one, FIRST, "\0,"), { da: "", [long]: "b" });
    assertEquals(
      await one.insert(FIRST, 2, [keyOf("new", 99), keyOf("k", 99)]),
      "behind",
    );
    await two.seal(SECOND, true);
    assertEquals(await one.insert(FIRST, 3, [keyOf("late", 99)]), {
      above: SECOND.epoch,
    });
    assertEquals(await two.list(SECOND, "", "a"), {
      ok: [["k", { version: [1, 1], size: 9, alarm: 97 }]],
    });
    assertEquals(
      await two.insert?.(SECOND, 1, [{
        key: "k",
        size: 0,
        alarm: 0,
        rows: [],
      }]),
      OK,
    );
    assertEquals(await two.insert?.(SECOND, 2, [keyOf("k", 99)]), OK);
  },
  async "forgets a deleted key, unless it was written again"([one]) {
    await write(one, changeOf(FIRST, "k", [0, 0], 1, {}, { size: 0 }));
    assertEquals(await one.forget(FIRST, "k", [1, 1]), OK);
    assertEquals(await one.list(FIRST, "", ""), { ok: [] });
    await write(one, changeOf(FIRST, "k", [0, 0], 2, { da: "1" }));
    await one.forget(FIRST, "k", [1, 1]);
    assertEquals(await load(one, FIRST, "k"), { da: "1" });
  },
};

/** Runs the suite as steps of a test. */
export async function testReplica(
  test: Deno.TestContext,
  open: () => Promise<{ readonly owners: Owners } & AsyncDisposable>,
): Promise<void> {
  for (const [name, fact] of Object.entries(FACTS)) {
    await test.step(name, async () => {
      await using replica = await open();
      assertEquals(await replica.owners[0].seal(FIRST, true), OK);
      await fact(replica.owners);
    });
  }
}
