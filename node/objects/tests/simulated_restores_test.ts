/** Backups, restores and new disks in random order. The test runs a few seeds; `SEEDS=200` runs many. */
import { assert, assertEquals, assertRejects, fail } from "@std/assert";
import { testSeeds } from "../../../tests/harness/seeds.ts";
import { mutantTest } from "../../../tests/harness/_mutant.ts";
import { Disk } from "../../sim/disk.ts";
import type { Storage, StoredTable } from "../../storage/types.ts";
import { KeyedObject } from "../api/keyed_object.ts";
import { hasParts } from "./_simulation.ts";
import { internalObjects } from "../objects.ts";
import { Book, KEYS, Servers, VOTERS } from "./_servers.ts";
import {
  runErasedBooks,
  runNewestCopies,
  runRestores,
} from "./_simulation_restores.ts";

const FIVE = [...VOTERS, "d", "e"];

testSeeds(
  "objects() starts from any mix of backups, loses no later write, and never repeats a token",
  3,
  async (seed) => {
    await runRestores(seed, { internalObjects, KeyedObject });
  },
);

Deno.test(mutantTest(
  "the simulation finds epochs that continue from a backup",
  {
    folder: "node/objects/",
    file: "disk_placement.ts",
    code: 'context.acceptsLoss && disk.tableId !== ""',
    fault: "false",
  },
  ["keyed_object.ts", "objects.ts"],
  async (parts) => {
    assert(hasParts(parts));
    const { cause } = await assertRejects(() => runRestores(1, parts), Error);
    assert(String(cause).includes("the token"), String(cause));
  },
));

testSeeds(
  "each object continues from its newest copy, also if that server starts late or nobody calls the object",
  4,
  (seed) =>
    runNewestCopies(
      seed,
      { internalObjects, KeyedObject },
      {
        ids: seed % 2 === 1 ? VOTERS : FIVE,
        delay: [0, 3_000, 25_000][seed % 3] ?? 0,
        hasTraffic: seed % 4 < 2,
      },
    ),
);

for (
  const [name, file, code, hasTraffic] of [
    [
      "an owner that reads only a majority of the copies",
      "quorum.ts",
      "if (awaitsCopy) return false;",
      true,
    ],
    [
      "a server that is ready before the copies are compared",
      "objects.ts",
      "if (this.#parts.host?.isRestoring) return false;",
      false,
    ],
  ] as const
) {
  Deno.test(mutantTest(
    `the simulation finds ${name}`,
    { folder: "node/objects/", file, code, fault: "" },
    ["keyed_object.ts", "objects.ts"],
    async (parts) => {
      assert(hasParts(parts));
      await assertRejects(
        () =>
          runNewestCopies(1, parts, { ids: FIVE, delay: 3_000, hasTraffic }),
        Error,
        "lacks the lines of its newest copy",
      );
    },
  ));
}

testSeeds(
  "an erased object stays erased, also if only one copy knows that",
  4,
  (seed) =>
    runErasedBooks(
      seed,
      { internalObjects, KeyedObject },
      { old: seed % 2 === 1 ? ["a"] : ["a", "b"], hasTraffic: seed % 4 < 2 },
    ),
);

for (
  const [name, file, code, fault] of [
    [
      "a replica that does not repeat a deletion",
      "disk_replica.ts",
      "if (mayBeOutvoted)",
      "if (false)",
    ],
    [
      "an erased key that is copied without a load",
      "anti_entropy.ts",
      " && !mayBeErased",
      "",
    ],
  ] as const
) {
  Deno.test(mutantTest(
    `the simulation finds ${name}`,
    { file, code, fault, folder: "node/objects/" },
    ["keyed_object.ts", "objects.ts"],
    async (parts) => {
      assert(hasParts(parts));
      await assertRejects(
        () => runErasedBooks(1, parts, { old: ["a", "b"], hasTraffic: false }),
        Error,
        "an erased book is back",
      );
    },
  ));
}

/** Starts servers that always accept a loss, writes a line, and crashes them. */
async function crashed(
  ids: readonly string[],
  partitions = 12,
): Promise<Servers> {
  const servers = new Servers();
  servers.create = (options) =>
    internalObjects(Book, options, { partitions, calm: 1_000 });
  servers.options = { voters: VOTERS, acceptLoss: true };
  await servers.start(...ids);
  await servers.write("a", 0);
  await servers.pass(5_000);
  servers.crash(...ids);
  return servers;
}

for (const [ids, role] of [[VOTERS, "voter"], [FIVE, "host"]] as const) {
  Deno.test(`a restore waits 30 s for a ${role} that never starts, and logs its name`, async () => {
    const servers = await crashed(ids);
    const { clock } = servers.network;
    const [begun, others] = [clock.now(), ids.slice(0, -1)];
    await servers.start(...others);
    assertEquals(await servers.read("a"), KEYS.map(() => [0]));
    const time = clock.now() - begun;
    assert(time >= 30_000 && time < 40_000, `${time} ms`);
    const lines = others.flatMap((id) => servers.get(id).log.of("warn"));
    const text = `without the replicas of "${ids.at(-1)}"`;
    assert(lines.some((line) => line.includes(text)), lines.join("\n"));
  });
}

Deno.test("servers that always accept a loss restart and fail over without that wait", async () => {
  const servers = await crashed(VOTERS);
  const { clock } = servers.network;
  const begun = clock.now();
  await servers.start(...VOTERS);
  await servers.drain("a");
  await servers.start("a");
  servers.crash("b");
  await servers.write("a", 1);
  assertEquals(await servers.read("c"), KEYS.map(() => [0, 1]));
  assert(clock.now() - begun < 20_000, `${clock.now() - begun} ms`);
});

Deno.test("no server is ready while another one waits for a copy, as it may get that partition", async () => {
  const servers = await crashed(FIVE, 4);
  const early = FIVE.slice(0, -1);
  await servers.launch(...early);
  const ready: string[] = [];
  for (const id of early) {
    servers.get(id).books.ready.then(() => ready.push(id));
  }
  await servers.pass(20_000);
  assertEquals(ready, []);
  await servers.start("e");
});

/** A disk that can lose the ability to read the rows with lines. */
class DamagedDisk extends Disk {
  isDamaged = false;

  override attach(machine: Parameters<Disk["attach"]>[0]): Storage {
    const storage = super.attach(machine);
    return {
      open: async (identity) => {
        const table = await storage.open(identity);
        const list: StoredTable["list"] = async (prefix, after) => {
          const rows = await table.list?.(prefix, after) ?? [];
          const isHit = this.isDamaged &&
            rows.some(({ key }) => key.includes("line/"));
          if (isHit) throw new Error("damaged");
          return rows;
        };
        return { ...table, list };
      },
    };
  }
}

Deno.test("a restore ends with a warning if the newest copy cannot be read", async () => {
  const servers = new Servers();
  const disk = new DamagedDisk({ selects: true });
  servers.disks.set("c", disk);
  await servers.start(...VOTERS);
  await servers.pass(5_000);
  const copies = ["a", "b"].map((id) =>
    [id, servers.disks.get(id)?.copy()] as const
  );
  await servers.write("a", 0);
  await servers.pass(1_000);
  servers.crash(...VOTERS);
  for (const [id, copy] of copies) servers.disks.set(id, copy ?? new Disk());
  disk.isDamaged = true;
  servers.options = { voters: VOTERS, acceptLoss: true };
  await servers.start(...VOTERS);
  const lines = VOTERS.flatMap((id) => servers.get(id).log.of("warn"));
  assert(
    lines.some((line) => line.includes("cannot compare")),
    lines.join("\n"),
  );
});

Deno.test("a restore keeps an object whose first write was under way during a comparison", async () => {
  const servers = new Servers();
  class LongBook extends Book {
    override write(line: number): number {
      // Each row is a piece of its own, which takes a round trip.
      const row = "x".repeat(270_000);
      for (let n = 0; n < line; n++) this.store.append("", row);
      return super.write(line);
    }
  }
  servers.create = (options) =>
    internalObjects(LongBook, options, { partitions: 1 });
  await servers.start(...VOTERS);
  const { clock } = servers.network;
  const write = (key: string, line: number): Promise<number> =>
    servers.get("a").books.get(key).write(line);
  const copy = (id: string): Disk => servers.disks.get(id)?.copy() ?? fail();
  // The replicas are compared at the full hour after a write.
  await servers.settle(write("short", 0));
  await servers.pass(3_599_900 - clock.now());
  let isWritten = false;
  void write("long", 150).then(() => isWritten = true);
  await servers.settle(write("short", 0));
  const early: Disk[] = [];
  for (; !isWritten; await servers.pass(50)) early.push(copy("c"));
  await servers.pass(1_000);
  const copies = [copy("a"), copy("b"), early.at(-2) ?? fail()];
  servers.crash(...VOTERS);
  VOTERS.forEach((id, at) => servers.disks.set(id, copies[at] ?? fail()));
  servers.options = { voters: VOTERS, acceptLoss: true };
  await servers.start(...VOTERS);
  const long = servers.get("a").books.get("long");
  assertEquals(await servers.settle(long.lines()), [150]);
});
