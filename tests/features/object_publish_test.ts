/** `this.publish()` and `this.drainSignal` of objects, with real queues. */
import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { createNode, type Node } from "@devts/devts";
import { type Jobs, jobs, type JobsOptions } from "@devts/devts/jobs";
import { KeyedObject, type Objects, objects } from "@devts/devts/objects";
import { memoryStorage } from "@devts/devts/storage";
import { sqlite } from "@devts/devts/storage/sqlite";
import { testClock } from "@devts/devts/testing";
import { msgpackr } from "@devts/protocol/msgpackr";
import { eventually, Log } from "../../node/tests/_support.ts";

const HOUR = 3_600_000;

interface Concert extends KeyedObject {
  buy(count?: number): number;
  misuse(how: string): void;
  rows(): string[];
  cancel(): void;
  remind(delay: number): void;
  reminders(): [fired: number[], next: number | null];
}

interface Shop extends AsyncDisposable {
  readonly node: Node;
  readonly log: Log;
  readonly mails: Jobs<string, void>;
  readonly concerts: Objects<Concert>;
}

function shopOf(options: JobsOptions = {}, storage = memoryStorage()): Shop {
  const log = new Log();
  const node = createNode({ cluster: "shop", id: "a", storage, logger: log });
  const mails = node.use("mails", jobs<string>(options));
  const concerts = node.use(
    "concerts",
    objects<Concert>(
      class Concert extends KeyedObject {
        buy(count = 1): number {
          let seat = this.store.get<number>("sold") ?? 0;
          while (count-- > 0) this.publish(mails, `seat ${++seat}`);
          this.store.set("sold", seat);
          return seat;
        }
        misuse(how: string): void {
          if (how === "delay") this.publish(mails, "", { delay: -1 });
          // @ts-expect-error -- the name of a queue
          if (how === "name") this.publish("mails", "");
          // @ts-expect-error -- a number for a queue of strings
          if (how === "other") this.publish({ ...mails, name: "other" }, 1);
          if (how === "transaction") {
            // @ts-expect-error -- an option that only `add` has
            this.publish(mails, "", { transaction: 1 });
          }
          if (how === "later") this.publish(mails, "later", { delay: HOUR });
        }
        rows(): string[] {
          return this.store.entries().map(([name]) => name);
        }
        cancel(): void {
          this.publish(mails, "cancelled");
          this.store.clear();
        }
        remind(delay: number): void {
          this.setAlarm(Date.now() + delay);
        }
        reminders(): [number[], number | null] {
          return [this.store.list("fired/"), this.alarm];
        }
        override onAlarm(): void {
          this.store.append("fired/", Date.now());
        }
      },
    ),
  );
  return {
    node,
    log,
    mails,
    concerts,
    [Symbol.asyncDispose]: () => node.close(),
  };
}

/** Processes the mails one at a time, and returns those that it has so far. */
function sentOf({ mails }: Shop): string[] {
  const sent: string[] = [];
  mails.work((text) => void sent.push(text), { concurrency: 1 });
  return sent;
}

function seats(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `seat ${at + 1}`);
}

Deno.test("an object adds jobs in order, with their options, also if it clears its store", async () => {
  using clock = testClock();
  await using shop = shopOf();
  const sent = sentOf(shop);
  const concert = shop.concerts.get("opera");
  await Promise.all([concert.buy(1_200), concert.buy(), concert.cancel()]);
  await concert.misuse("later");
  await clock.advance(HOUR - 1);
  assertEquals(sent, [...seats(1_201), "cancelled"]);
  await clock.advance(1);
  assertEquals(sent.at(-1), "later");
  assertEquals(await Array.fromAsync(shop.concerts.keys()), []);
  assertEquals(shop.log.of("warn"), []);
});

Deno.test("publish refuses what the queue would refuse, in the method", async () => {
  await using shop = shopOf();
  const concert = shop.concerts.get("opera");
  for (
    const [how, message] of Object.entries({
      delay:
        'Cannot publish from Concert "opera" to "mails": its delay must be',
      name: "pass a queue or a topic first",
      other: "call node.use() for it on every node",
      transaction: "the commit of the object is its transaction",
    })
  ) await assertRejects(() => concert.misuse(how), Error, message);
  assertEquals((await shop.mails.counts()).waiting, 0);
});

Deno.test("items wait for room in a full queue across a restart, apart from the rows and the alarm of their object", async () => {
  using clock = testClock();
  const start = Date.now();
  const folder = await Deno.makeTempDir();
  const open = (): Shop => shopOf({ maxJobs: 2 }, sqlite(`${folder}/shop.db`));
  try {
    {
      await using shop = open();
      const concert = shop.concerts.get("opera");
      await concert.remind(60_000);
      await concert.buy(5);
      await clock.advance(60_000);
      await concert.remind(HOUR);
      assertEquals((await concert.rows()).length, 2);
      assertEquals((await shop.mails.counts()).waiting, 2);
      assert(shop.concerts.counters.publishErrors > 0);
      const warning =
        '3 items of Concert "opera" wait in its outbox, as it cannot publish to "mails": the queue is full: its 2 open and 0 failed jobs leave no room below maxJobs, which is 2';
      assert(shop.log.of("warn").some((line) => line.includes(warning)));
    }
    await using shop = open();
    const sent = sentOf(shop);
    await clock.advance(HOUR - 1);
    assertEquals(sent, seats(5));
    const concert = shop.concerts.get("opera");
    const times = [start + 60_000, start + 60_000 + HOUR];
    assertEquals(await concert.reminders(), [
      times.slice(0, 1),
      start + 60_000 + HOUR,
    ]);
    await clock.advance(1);
    assertEquals(await concert.reminders(), [times, null]);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("a class cannot have its own method publish, and the inherited one cannot be called from outside", async () => {
  class Article extends KeyedObject {
    override publish(): void {}
  }
  assertThrows(() => objects(Article), TypeError, "`publish` is reserved");
  await using shop = shopOf();
  // @ts-expect-error -- the class has no such method of its own
  assertEquals(shop.concerts.get("opera").publish, undefined);
});

Deno.test("long work in an alarm stops at a shutdown, and the next server continues it", async () => {
  const folder = await Deno.makeTempDir();
  const runs: string[] = [];
  class Answer extends KeyedObject {
    ask(): void {
      this.setAlarm(Date.now());
    }
    override async onAlarm(): Promise<void> {
      runs.push(this.store.get("text") ?? "");
      if (runs.length > 1) return;
      const signal = this.drainSignal;
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
      this.store.set("text", "so far");
      signal.throwIfAborted();
    }
  }
  try {
    for (const count of [1, 2]) {
      await using shop = shopOf({}, sqlite(`${folder}/shop.db`));
      const answers = shop.node.use("answers", objects(Answer));
      if (count === 1) await answers.get("a").ask();
      await eventually(() => runs.length === count);
      await shop.node.drain();
      assertEquals(shop.log.of("warn"), []);
    }
    assertEquals(runs, ["", "so far"]);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("a backlog of large items is not decoded again for each delivery", async () => {
  const [count, size] = [30, 500_000];
  const codec = msgpackr();
  let decoded = 0;
  await using node = createNode({
    cluster: "shop",
    storage: memoryStorage(),
    codec: {
      name: codec.name,
      encode: (value) => codec.encode(value),
      decode(bytes) {
        decoded += bytes.length;
        return codec.decode(bytes);
      },
    },
  });
  const files = node.use("files", jobs<Uint8Array>());
  class Album extends KeyedObject {
    export(): void {
      for (const _ of seats(count)) this.publish(files, new Uint8Array(size));
    }
  }
  await node.use("albums", objects(Album)).get("a").export();
  await eventually(async () => (await files.counts()).waiting === count);
  const times = decoded / (count * size);
  assert(times < 8, `each item was decoded ${times} times`);
});

Deno.test("an outbox is full at 128 MiB, and takes items again once some are sent", async () => {
  await using node = createNode({
    cluster: "shop",
    storage: memoryStorage(),
    logLevel: "none",
  });
  const files = node.use("files", jobs<Uint8Array>({ maxJobs: 1 }));
  class Album extends KeyedObject {
    export(count: number): void {
      while (count-- > 0) this.publish(files, new Uint8Array(2 ** 19));
    }
  }
  const album = node.use("albums", objects(Album)).get("a");
  await assertRejects(
    () => album.export(300),
    Error,
    "its outbox is full, as 256 items of 128 MiB",
  );
  await eventually(() => album.export(1).then(() => true, () => false));
});
