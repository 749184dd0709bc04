import { assert, assertEquals } from "@std/assert";
import { systemClock } from "@devts/routing/clock";
import { MemoryDatabase } from "../../database/_memory.ts";
import { Log } from "../../tests/_support.ts";
import {
  changeOf,
  FIRST,
  load,
  SECOND,
  write,
} from "../tests/_replica_suite.ts";
import type { Replica, Term } from "../wire/replica.ts";
import { withKeyFilters } from "./key_filter.ts";

/** Returns an owner with filters, another one, and the keys whose heads the first has asked for. */
function owners(): { owner: Replica; other: Replica; asked: string[] } {
  const { signal } = new AbortController();
  const clock = systemClock();
  const backend = new MemoryDatabase(clock, 0).connect({
    ...{ clock, signal, cluster: "test", id: "a", logger: new Log() },
    ...{ random: Math.random, wallClock: Date.now },
  });
  const stored = backend.replica("n", "a", signal);
  const asked: string[] = [];
  const owner = withKeyFilters({
    ...stored,
    head: (term, key) => (asked.push(key), stored.head(term, key)),
    // Short pages, so that there are several.
    async list(...range) {
      const page = await stored.list(...range);
      return typeof page === "object" && page && "ok" in page
        ? { ok: page.ok.slice(0, 2) }
        : page;
    },
  });
  return { owner, other: backend.replica("n", "b", signal), asked };
}

function store(replica: Replica, term: Term, key: string): Promise<unknown> {
  return write(replica, changeOf(term, key, null, 1, { da: key }));
}

/** Asks for missing keys until one needs no question. Meanwhile, the stored ones must be found. */
async function missOften(
  { owner, asked }: ReturnType<typeof owners>,
  term: Term,
  stored: readonly string[],
): Promise<void> {
  for (let i = 0; i < 100; i++) {
    asked.length = 0;
    await owner.head(term, `missing ${i}`);
    const isKnown = asked.length === 0;
    for (const key of stored) {
      assertEquals(await load(owner, term, key), { da: key });
    }
    if (isKnown) return;
  }
  assert(false, "each missing key takes a question");
}

Deno.test("after some misses, a new key takes no question, and each stored key is still found", async () => {
  const setup = owners();
  const { owner, other } = setup;
  const keys = ["", "a", "b", "c", "d", "e"];
  await other.seal(FIRST, true);
  for (const key of keys) await store(other, FIRST, key);
  await owner.seal(SECOND, true);
  await missOften(setup, SECOND, keys);
  await store(owner, SECOND, "later");
  assertEquals(await load(owner, SECOND, "later"), { da: "later" });
});

Deno.test("a filter ends with its epoch, and a late write of that epoch does not disturb the next", async () => {
  const setup = owners();
  const { owner, other } = setup;
  const third = { ...FIRST, epoch: 3 };
  await owner.seal(FIRST, true);
  await store(owner, FIRST, "own");
  await missOften(setup, FIRST, ["own"]);
  await other.seal(SECOND, true);
  await store(other, SECOND, "of the other");
  await owner.seal(third, true);
  await missOften(setup, third, ["own", "of the other"]);
  assertEquals(await store(owner, FIRST, "late"), { above: 3 });
  await missOften(setup, third, ["own", "of the other"]);
});
