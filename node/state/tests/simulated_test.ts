/**
 * Kinds and options of state on simulated nodes that crash, stall, lose their network and have
 * wrong clocks. `SEEDS=1000` runs more seeds.
 */
import { assert, assertEquals } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import {
  checkHistory,
  readYourWrites,
  type SimulateOptions,
  simulateStore,
} from "../../testing.ts";
import type { Node } from "../../node.ts";
import type { AnyEvents } from "../../types.ts";
import type { StoreScenario } from "../../sim/scenario.ts";
import { type BoundedCounters, boundedCounters } from "../bounded_counter.ts";
import { WriteError } from "../errors.ts";
import { log, type ReplicatedLog } from "../log.ts";
import { map, type ReplicatedMap } from "../map.ts";

/** Registers a test that runs a scenario with random faults, of all kinds by default. */
function simulated<S>(
  name: string,
  scenario: StoreScenario<S>,
  options: SimulateOptions = {},
): void {
  const run = async (seed: number): Promise<void> => {
    const report = await simulateStore(
      { seed, settle: 90_000, ...options },
      scenario,
    );
    assert(report.failure === null, `${report}`);
  };
  testSeeds(name, 5, run);
  // The simulator runs every hundredth seed twice.
  Deno.test(`${name}, in two equal runs`, () => run(100));
}

interface Indexed {
  readonly kv: ReplicatedMap<string>;
  /** Entries as the watcher of a prefix has received them. */
  readonly index: Map<string, string>;
}

simulated<Indexed>(
  "map().watch() of a prefix builds a complete index after each start",
  {
    start({ createNode, storage }) {
      const kv = createNode().use("kv", map<string>({ storage, replicas: 3 }));
      const index = new Map<string, string>();
      kv.watch(({ key, value }) => {
        if (value === undefined) index.delete(key);
        else index.set(key, value);
      }, { prefix: "k" });
      return { kv, index };
    },
    write: ({ kv }, key, value) => kv.set(key, value, { durability: "quorum" }),
    delete: ({ kv }, key) => kv.delete(key, { durability: "quorum" }),
    read: ({ index }, key) => index.get(key),
    version: ({ kv }, key) => kv.version(key),
    hash({ kv, index }) {
      const entries = [...kv.entries({ prefix: "k" })];
      assertEquals(entries, [...index].sort());
      return kv.hash();
    },
  },
);

/** True for values that are written to expire after a second. The others last for an hour. */
const isShort = (value = ""): boolean => Number(value.match(/\d+$/)) % 2 === 1;
/** The version of each value of the present run. */
const versions = new Map<string, string>();
let calls = 0;

/** Returns a hash that differs on all nodes until the short entries are gone. A node that got one late keeps it longer. */
function hashAfterExpiry(kv: ReplicatedMap<string>): string {
  const hasShort = [...kv.entries()].some(([, value]) => isShort(value)) ||
    [...kv.keys()].length < kv.size;
  return hasShort ? `${calls++}` : kv.hash();
}

simulated<ReplicatedMap<string>>(
  "map() loses no entry to the expiry of an older one",
  {
    start({ createNode, storage }) {
      const kv = createNode().use("kv", map<string>({ storage, replicas: 3 }));
      kv.watch(({ key, value }) => {
        if (value !== undefined) versions.set(value, kv.version(key) ?? "");
      });
      return kv;
    },
    write: (kv, key, value) =>
      kv.set(key, value, {
        durability: "quorum",
        ttl: isShort(value) ? 1_000 : 3_600_000,
      }),
    read: (kv, key) => kv.get(key),
    hash: hashAfterExpiry,
    check(history) {
      const last = new Map<string, string>();
      for (const { key, value = "" } of history) {
        const version = versions.get(value) ?? "";
        const before = versions.get(last.get(key) ?? "") ?? "";
        if (version > before) last.set(key, value);
      }
      versions.clear();
      for (const { isFinal, key, node, value } of history) {
        if (!isFinal) continue;
        const winner = last.get(key);
        const expected = isShort(winner) ? undefined : winner;
        assertEquals(value, expected, `${key} on ${node}`);
      }
    },
  },
);

/** A client of a map that keeps a copy of it, and its place in the changes. */
interface Client {
  cursor: string;
  readonly entries: Map<string, string>;
  readonly watcher: Disposable;
}

interface Served {
  readonly id: string;
  readonly kv: ReplicatedMap<string>;
}

/** The client of each machine. They keep their copies while it is down. */
const clients = new Map<string, Client>();
let moves = 0;

/** Connects a client to a machine. It continues its copy, or that of the client of another. */
function connect({ id, kv }: Served): void {
  const former = [...clients.values()][moves++ % 3];
  clients.get(id)?.watcher[Symbol.dispose]();
  const entries = new Map(former?.entries);
  const since = former?.cursor ?? "";
  const watcher = kv.watch(({ key, value }) => {
    if (value === undefined) entries.delete(key);
    else entries.set(key, value);
    client.cursor = watcher.cursor;
  }, {
    since,
    reset() {
      entries.clear();
      client.cursor = "";
    },
  });
  const client = { cursor: since, entries, watcher };
  clients.set(id, client);
}

simulated<Served>(
  "map().watch({ since }) continues copies on all machines, also of expired entries",
  {
    start({ createNode, id, parts, storage }) {
      const kv = createNode().use("kv", map<string>({ storage, replicas: 3 }));
      if (parts.clock.now() < 1 && clients.size === 3) {
        clients.clear();
        moves = 0;
      }
      connect({ id, kv });
      return { id, kv };
    },
    write: ({ kv }, key, value) =>
      kv.set(key, value, isShort(value) ? { ttl: 1_000 } : {}),
    delete: ({ kv }, key) => kv.delete(key),
    read(served, key) {
      connect(served);
      return served.kv.get(key);
    },
    hash({ id, kv }) {
      const entries = [...kv.entries()].sort();
      const copied = [...clients.get(id)?.entries ?? []].sort();
      return `${copied}` === `${entries}` ? hashAfterExpiry(kv) : `${calls++}`;
    },
    check(_history, stores) {
      for (const [id, { kv }] of stores) {
        const copied = [...clients.get(id)?.entries ?? []].sort();
        assertEquals(copied, [...kv.entries()].sort());
      }
    },
  },
);

interface Web {
  readonly node: Node<AnyEvents>;
  readonly kv: ReplicatedMap<string>;
}

simulated<Web>(
  'a write at "members" is read on every node from then on',
  {
    start({ createNode, storage }) {
      const node = createNode();
      const kv = node.use(
        "kv",
        map<string>({ storage, durability: "members" }),
      );
      return { node, kv };
    },
    write: ({ kv }, key, value) => kv.set(key, value),
    async read({ kv, node }, key) {
      // A node that has just started knows what its disk had.
      await node.ready({ members: 1 });
      if (kv.isStale) await kv.sync();
      return kv.get(key);
    },
    version: ({ kv }, key) => kv.version(key),
    hash: ({ kv }) => kv.hash(),
    check(history) {
      checkHistory(history);
      // As if a single client went from node to node.
      readYourWrites(history.map((one) => ({ ...one, session: "one" })));
    },
  },
  { troubles: ["crash"] },
);

const LIMIT = 5;

simulated<BoundedCounters>(
  "boundedCounters() never sell more than there is",
  {
    start: ({ createNode, ids, storage }) =>
      createNode().use(
        "tickets",
        boundedCounters({ storage, limit: LIMIT, replicas: ids }),
      ),
    async write(tickets, key) {
      if (!await tickets.take(key)) throw new WriteError("closed", "sold out");
    },
    read: () => undefined,
    hash: (tickets) => tickets.hash(),
    check(history, stores) {
      const writes = history.filter(({ kind }) => kind === "write");
      for (const key of new Set(writes.map(({ key }) => key))) {
        const asked = writes.filter((one) => one.key === key);
        const sold = asked.filter(({ outcome }) => outcome === "ok").length;
        const failed = asked.filter(({ outcome }) => outcome === "fail").length;
        assert(sold <= LIMIT, `${sold} of ${key} are sold`);
        for (const [id, tickets] of stores) {
          const left = tickets.get(key);
          const isRight = left >= 0 && left <= LIMIT - sold &&
            left >= LIMIT - (asked.length - failed);
          assert(
            isRight,
            `${left} of ${key} are left on ${id}, ${sold} are sold`,
          );
        }
      }
    },
  },
  { keys: 3 },
);

interface Chat {
  readonly chat: ReplicatedLog<string>;
  /** The values that the reader of this node has returned, also before restarts. */
  readonly seen: string[];
}

/** The cursor of the reader of each node, and the values that it has returned. */
const saved = new Map<string, { cursor: string; readonly seen: string[] }>();

/** Reads a log as a program does that stores its cursor with each entry. */
async function follow(id: string, chat: ReplicatedLog<string>): Promise<void> {
  const place = saved.get(id) ?? { cursor: "", seen: [] };
  saved.set(id, place);
  const reader = chat.read({ after: place.cursor });
  for await (const { value } of reader) {
    if (saved.get(id) !== place) return;
    place.seen.push(value);
    place.cursor = reader.cursor;
  }
}

simulated<Chat>("log() loses and repeats no entry, and has one order", {
  start({ createNode, id, ids, parts, storage }) {
    const options = {
      storage,
      replicas: ids.length,
      durability: "quorum",
    } as const;
    const chat = createNode().use("chat", log<string>(options));
    if (parts.clock.now() < 1) saved.delete(id);
    follow(id, chat);
    return { chat, seen: saved.get(id)?.seen ?? [] };
  },
  write: ({ chat }, _key, value) => chat.append(value),
  read: () => undefined,
  hash: ({ chat, seen }) => `${chat.hash()} ${chat.size - seen.length}`,
  check(history, stores) {
    const orders = Array.from(
      stores.values(),
      ({ chat }) => Array.from(chat.entries(), ({ value }) => value),
    );
    const [first = []] = orders;
    for (const order of orders) assertEquals(order, first);
    for (const { seen } of stores.values()) {
      assertEquals(seen.toSorted(), first.toSorted());
    }
    for (const { kind, outcome, value = "" } of history) {
      if (kind !== "write" || outcome !== "ok") continue;
      assert(first.includes(value), `${value} is lost`);
    }
  },
});
