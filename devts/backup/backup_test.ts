/** Backups and restores between clusters in virtual time. */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { AdminClient } from "@devts/node/objects/internal";
import { KeyedObject, objects } from "@devts/node/objects";
import { Cluster } from "./_clusters.ts";
import { MemoryFile } from "./_memory_file.ts";
import { backupWith } from "./backup.ts";
import { type RestoreOptions, unfreeze } from "./mod.ts";

const KEYS = [
  ...Array.from({ length: 40 }, (_, n) => `book ${n}`),
  "ü\0😀",
  "k".repeat(1_024),
];
const THREE = ["a", "b", "c"];

function all<T>(value: T): T[] {
  return KEYS.map(() => value);
}

/** Writes a backup of a single server whose books have one line. */
async function backupOf(
  file: MemoryFile,
  line: unknown,
  keys = KEYS,
): Promise<Cluster> {
  const source = await Cluster.of("solo");
  await source.write(keys, line);
  await source.backup(file);
  return source;
}

function refusal(
  cluster: Cluster,
  file: MemoryFile,
  text: string,
  options?: RestoreOptions,
): Promise<Error> {
  return assertRejects(
    () => cluster.restore(file, options),
    Error,
    text,
  );
}

for (
  const [from, to] of [
    [["solo"], THREE],
    [THREE, ["v", "w", "x", "y", "z"]],
    [THREE, ["solo"]],
  ]
) {
  Deno.test(`rows, alarms and jobs move from ${from} to ${to}, and tokens and appended rows continue`, async () => {
    const file = new MemoryFile();
    const source = await Cluster.of(...from ?? []);
    await source.write(KEYS, 1);
    // The epochs of the source get ahead of those of any new cluster.
    for (let round = 0; round < 3; round++) {
      source.crash(...from ?? []);
      await source.start(...from ?? []);
      await source.read(KEYS);
    }
    const before = await source.write(KEYS, 2);
    const { books, mails } = source.server;
    const at = source.network.machines[0]?.wallClock() ?? 0;
    await source.settle(books.get("later").remind(at + 100_000));
    await source.settle(mails.addMany([{ data: "ada" }, { data: "bob" }]));
    const parts: number[] = [];
    const summary = await source.backup(file, {
      onProgress: ({ part }) => parts.push(part),
    });
    assertEquals(summary.features, [
      { name: "books", keys: KEYS.length + 1 },
      { name: "mails/jobs", keys: 1 },
    ]);
    assertEquals([parts.toSorted((a, b) => a - b), parts.at(-1)], [parts, 1]);

    const target = new Cluster(to ?? [], { partitions: 5 });
    await target.start(...to ?? []);
    assertEquals(
      await target.restore(file),
      summary,
    );
    const after = await target.write(KEYS, 3);
    assert(Math.min(...after) > Math.max(...before));
    assertEquals(await target.read(KEYS), all([1, 2, 3]));
    assertEquals(await target.read(["later"]), [[]]);
    const sent: string[] = [];
    target.server.mails.work((to) => void sent.push(to));
    await target.pass(130_000);
    assertEquals(
      [sent, await target.read(["later"])],
      [
        ["ada", "bob"],
        [[
          "alarm",
        ]],
      ],
    );
  });
}

Deno.test("a key above the size of a message is read as of one moment, while it changes", async () => {
  const file = new MemoryFile();
  class Pair extends KeyedObject {
    fill(n: number): void {
      for (let row = 0; row < 30; row++) {
        this.store.set(`${row}`, [n, new Uint8Array(100_000)]);
      }
    }
    numbers(): number[] {
      return this.store.list<[number]>().map(([n]) => n);
    }
  }
  const [source, target] = [await Cluster.of("a"), await Cluster.of("a")];
  const [from, to] = [source, target].map(({ server }) =>
    server.node.use("pairs", objects(Pair)).get("big")
  );
  assert(from && to);
  await source.settle(from.fill(0));
  await target.settle(to.numbers());
  let isDone = false;
  const writes = (async () => {
    for (let n = 1; !isDone; n++) {
      await from.fill(n);
      await new Promise<void>((resolve) =>
        source.network.clock.after(n < 3 ? 500 : 40, resolve)
      );
    }
  })();
  await source.backup(file);
  isDone = true;
  await source.settle(writes);
  await target.restore(file);
  const numbers = await target.settle(to.numbers());
  assertEquals([numbers.length, new Set(numbers).size], [30, 1]);
});

Deno.test("a frozen backup has every acknowledged write, and the freeze outlasts a restart", async () => {
  const file = new MemoryFile();
  const source = await Cluster.of(...THREE);
  const { books } = source.server;
  const acknowledged = KEYS.map((): unknown[] => []);
  const writers = KEYS.map(async (key, at) => {
    for (let n = 0;; n++) {
      await books.get(key).write(n);
      acknowledged[at]?.push(n);
      await new Promise<void>((resolve) =>
        source.network.clock.after(50, resolve)
      );
    }
  }).map((writer) =>
    assertRejects(() => writer, Error, "run `devts unfreeze`")
  );
  await source.settle(
    books.get("later").remind(
      (source.network.machines[0]?.wallClock() ?? 0) + 10_000,
    ),
  );
  await source.backup(file, { freeze: true });
  await source.settle(Promise.all(writers));

  const target = await Cluster.of("x");
  await target.restore(file);
  for (const [at, lines] of (await target.read(KEYS)).entries()) {
    const expected = acknowledged[at] ?? [];
    // The last write may have been committed without a reply.
    assert(expected.length > 0 && lines.length <= expected.length + 1);
    assertEquals(lines.slice(0, expected.length), expected);
  }

  source.crash(...THREE);
  await source.start(...THREE);
  await assertRejects(() => source.read(["later"]), Error, "frozen");
  const { bytes } = await source.backup(new MemoryFile());
  assertEquals(
    bytes,
    file.bytes.length,
    "no alarm has fired",
  );
  assertEquals(await source.operate(unfreeze), ["books", "mails/jobs"]);
  await source.pass(5_000);
  assertEquals(await source.read(["later"]), [["alarm"]]);
});

Deno.test("a running application gets the jobs, and keeps its schedules, workers and watchers", async () => {
  const file = new MemoryFile();
  const source = await Cluster.of("solo");
  const old = source.server.mails;
  await source.settle(
    old.schedule("report", "0 0 1 1 *", { data: "old report" }),
  );
  await source.settle(old.schedule("weekly", "0 0 1 1 *", { data: "weekly" }));
  await source.settle(old.addMany([{ data: "running" }, { data: "waiting" }]));
  old.work(() => new Promise<void>(() => {}), { concurrency: 1 });
  await source.write(["book"], 1);
  await source.backup(file, { freeze: true });

  const target = await Cluster.of(...THREE);
  const { mails, books } = target.server;
  await target.settle(
    mails.schedule("report", "0 0 2 2 *", { data: "new report" }),
  );
  await target.settle(mails.schedule("tick", "* * * * *", { data: "tick" }));
  const seen: unknown[] = [];
  // A job must not start before the objects are there.
  mails.work(async (data) =>
    void seen.push(
      data === "tick" ? data : [data, await books.get("book").lines()],
    )
  );
  let events = 0;
  books.watch("book", { start() {}, event: () => void events++ });
  await target.network.clock.passUntil(() => seen.length > 0, 70_000);
  await target.restore(file);
  await target.pass(5_000);
  assertEquals(seen.splice(0), ["tick", ["running", [1]], ["waiting", [1]]]);
  const schedules = await target.settle(mails.schedules());
  assertEquals(schedules.map(({ name, data }) => [name, data]), [
    ["report", "new report"],
    ["tick", "tick"],
    ["weekly", "weekly"],
  ]);
  await target.write(["book"], 2);
  await target.pass(60_000);
  assertEquals([seen, events], [["tick"], 1]);
});

Deno.test("a damaged file, a missing feature and a target with data are refused before anything changes", async () => {
  const file = new MemoryFile();
  const source = await backupOf(file, 1);
  const target = await Cluster.of("x");
  const { bytes } = file;
  const other = new MemoryFile();
  other.bytes = bytes.subarray(0, -1);
  await refusal(target, other, "truncated");
  other.bytes = bytes.with(-100, ~(bytes.at(-100) ?? 0));
  await refusal(target, other, "damaged");
  await source.settle(
    source.server.node.use("notes", objects(class Note extends KeyedObject {}))
      .ready,
  );
  await source.backup(other);
  await refusal(target, other, 'no server has its feature "notes"');
  await refusal(target, other, 'there is no "note" to skip', {
    skip: ["note"],
  });

  const id = await target.settle(target.server.mails.add("mine"));
  await refusal(target, file, '"mails/jobs" has data');
  await target.settle(target.server.mails.remove(id));
  assertEquals(await target.write(["mine"], 1), [1]);
  await refusal(target, file, '"books" has data, such as the key "mine"');
  assertEquals(await target.write(["mine"], 2), [1], "the owner is the same");
  assertEquals(await target.read(KEYS), all([]));

  await target.restore(other, { overwrite: true, skip: ["notes"] });
  assertEquals(await target.read([...KEYS, "mine"]), [...all([1]), []]);
});

Deno.test("a restore reports how much of the old data it has deleted", async () => {
  const file = new MemoryFile();
  await backupOf(file, 1);
  const target = await Cluster.of("x");
  await target.write(KEYS, 2);
  const parts: number[] = [];
  await target.restore(file, {
    overwrite: true,
    onProgress: ({ cleared }) => cleared !== undefined && parts.push(cleared),
  });
  assertEquals([parts.toSorted((a, b) => a - b), parts.at(-1)], [parts, 1]);
  assert(new Set(parts).size > 2);
});

Deno.test("a write between the first check and the freeze is found, and the cluster continues", async () => {
  const file = new MemoryFile();
  await backupOf(file, 1);
  const outcomes = new Set<string>();
  for (let delay = 0; delay < 100; delay += 8) {
    const target = await Cluster.of("x");
    const written = Promise.withResolvers<unknown>();
    let isPlanned = false;
    const onProgress = ({ keys }: { keys: number }): void => {
      if (keys < KEYS.length || isPlanned) return;
      isPlanned = true;
      target.network.clock.after(
        delay,
        () => written.resolve(target.server.books.get("book 0").write(2)),
      );
    };
    const outcome = await target.restore(file, { onProgress }).then(
      () => "restored",
      () => "refused",
    );
    await target.settle(written.promise);
    assertEquals(await target.read(["book 0"]), [
      outcome === "restored" ? [1, 2] : [2],
    ]);
    outcomes.add(
      target.server.log.of("warn").length > 0 ? `frozen, ${outcome}` : outcome,
    );
  }
  assert(outcomes.has("frozen, refused"), [...outcomes].join("; "));
});

Deno.test("an interrupted restore shows nothing, and can be repeated with the same file or another one", async () => {
  const file = new MemoryFile();
  const other = new MemoryFile();
  await backupOf(file, 1);
  await backupOf(other, 2, ["only"]);
  for (
    const [next, expected] of [
      [file, [...all([1]), []]],
      [other, [
        ...all([]),
        [2],
      ]],
    ] as const
  ) {
    const target = await Cluster.of(...THREE);
    const abort = new AbortController();
    await refusal(target, file, "interrupted", {
      signal: abort.signal,
      onProgress: ({ phase }) =>
        phase === "copying" && abort.abort(new Error("interrupted")),
    });
    target.crash(...THREE);
    await target.start(...THREE);
    await assertRejects(
      () => target.read(KEYS),
      Error,
      "repeat `devts restore`",
    );
    await assertRejects(
      () => target.operate(unfreeze),
      Error,
      "a restore has not finished",
    );
    await assertRejects(
      () => target.backup(other),
      Error,
      "a restore has not finished",
    );
    await target.restore(next);
    assertEquals<unknown>(await target.read([...KEYS, "only"]), expected);
  }
});

Deno.test("a repeated restore spares the features that take calls again", async () => {
  const file = new MemoryFile();
  await backupOf(file, 1);
  const target = await Cluster.of("x");
  // The operator's node stops hearing of the queue after it was marked as loaded.
  const { setFreeze } = AdminClient.prototype;
  AdminClient.prototype.setFreeze = function (feature, to, minEpoch) {
    return to === null && feature.name === "mails/jobs"
      ? Promise.reject(new Error("no answer"))
      : setFreeze.call(this, feature, to, minEpoch);
  };
  await refusal(target, file, "until you repeat the restore").finally(() =>
    AdminClient.prototype.setFreeze = setFreeze
  );
  await target.write(KEYS, 2);
  await target.restore(file);
  assertEquals(await target.read(KEYS), all([1, 2]));
  await target.settle(target.server.mails.add("ada"));
  await refusal(target, file, "has data");
});

Deno.test("a backup and a restore each survive the crash of a server", async () => {
  const file = new MemoryFile();
  const [source, target] = [
    new Cluster(THREE, { partitions: 32 }),
    new Cluster(THREE, { partitions: 32 }),
  ];
  for (const cluster of [source, target]) await cluster.start(...THREE);
  await source.write(KEYS, 1);
  await source.backup(file, {
    freeze: true,
    onProgress: () => source.crash("a"),
  });
  await target.restore(file, {
    onProgress: ({ phase }) => phase === "copying" && target.crash("b"),
  });
  assertEquals(await target.read(KEYS), all([1]));
});

Deno.test("a backup that starts right after a crash waits until that server has left", async () => {
  const file = new MemoryFile();
  const source = await Cluster.of(...THREE);
  await source.write(KEYS, 1);
  await source.operate((node) => {
    source.crash("c");
    return backupWith(file, node, "file", {});
  });
  const target = await Cluster.of("solo");
  await target.restore(file);
  assertEquals(await target.read(KEYS), all([1]));
});

Deno.test("a failed backup keeps the earlier file, and ends its freeze", async () => {
  const file = new MemoryFile();
  const source = await backupOf(file, 1);
  const before = file.bytes;
  const onProgress = (): never => {
    throw new Error("no space left");
  };
  await assertRejects(
    () => source.backup(file, { freeze: true, onProgress }),
    Error,
    "no space left",
  );
  assertEquals(file.bytes, before);
  assertEquals(await source.read(KEYS), all([1]));
});

Deno.test("without a majority, a backup fails instead of lacking keys", async () => {
  const file = new MemoryFile();
  const source = await Cluster.of(...THREE);
  await source.write(KEYS, 1);
  source.crash("b", "c");
  await source.pass(10_000);
  await assertRejects(
    () => source.backup(file),
    Error,
    "check that a majority",
  );
  source.crash("a");
  source.network.machines.find(({ id }) => id === "a")?.restart();
  await source.pass(10_000);
  await assertRejects(() => source.backup(file), Error, "is not ready");
  assertEquals(file.bytes.length, 0);
});

Deno.test("all features inherit `acceptLoss` from their node", async () => {
  const cluster = await Cluster.of(...THREE);
  await cluster.write(KEYS, 1);
  await cluster.settle(cluster.server.mails.add("ada"));
  await cluster.pass(1_000);
  cluster.crash(...THREE);
  for (const id of ["b", "c"]) cluster.disks.delete(id);
  cluster.parts = () => ({ acceptLoss: true });
  await cluster.start(...THREE);
  assertEquals(await cluster.read(KEYS), all([1]));
  assertEquals(
    (await cluster.settle(cluster.server.mails.counts())).waiting,
    1,
  );
});
