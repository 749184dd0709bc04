/** The SQL that reads packed jobs gives the same results as for jobs with rows of their own. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { msgpack } from "@devts/protocol/msgpack";
import { msgpackr } from "@devts/protocol/msgpackr";
import { eventually } from "../../node/tests/_support.ts";
import { jobsWith } from "../jobs/jobs.ts";
import { rowOf } from "../jobs/messages.ts";
import {
  encodePack,
  lengthOf,
  type PackedJob,
  runsOf,
  suitsPacks,
  templateOf,
  unpacked,
} from "../jobs/owner/packs/format.ts";
import { SIZES } from "../jobs/owner/sizes.ts";
import { TestDatabase } from "./_database.ts";
import { postgres } from "./mod.ts";
import {
  anything,
  array,
  base64,
  integer,
  resultOf,
  string,
  tuple,
} from "./results.ts";

Deno.test("a codec that only has the name of MessagePack gets no packs", () => {
  const codec = msgpackr();
  const wrapped = {
    ...codec,
    encode: (value: unknown) => Uint8Array.of(1, ...codec.encode(value)),
  };
  assertEquals([codec, msgpack(), wrapped].map(suitsPacks), [
    true,
    true,
    false,
  ]);
});

Deno.test("SQL reads packs", async (t) => {
  await using database = await TestDatabase.start();
  await using node = createNode({
    cluster: "test",
    logLevel: "none",
    storage: postgres(database.source),
  });
  const queue = node.use(
    "mails",
    jobsWith<number, string>(
      { concurrency: 1 },
      { ...SIZES, pack: { least: 1, most: 4 } },
    ),
  );
  await node.start({ listen: "tcp://127.0.0.1:0" });

  await t.step(
    "it builds the same rows as an owner, for all lengths of numbers and payloads",
    async () => {
      const codec = msgpackr();
      const half = "00000000-0000-7f00";
      const bytes = crypto.getRandomValues(new Uint8Array(512));
      const row = rowOf(
        { id: "", data: bytes, priority: 0, key: "", delay: 0, trace: "ä" },
        1,
        2e12,
      );
      for (const state of ["waiting", "done"] as const) {
        const template = templateOf(codec, { ...row, state });
        const jobs = [7, 8, 16, 32].flatMap((
          bits,
        ) => [2 ** bits - 1, 2 ** bits]).map((number, at): PackedJob => ({
          id: half + crypto.randomUUID().slice(18),
          template,
          number,
          bytes,
          start: 0,
          end: [0, 255, 256, 512][at % 4] ?? 0,
        }));
        const pack = encodePack(codec, runsOf(jobs));
        const expected = [
          ...unpacked(codec, new Map([[`packed/${half}`, pack]])),
        ];
        assertEquals(
          jobs.map(lengthOf),
          expected.map(([, { length }]) => length),
        );
        assertEquals(
          await database.sql(
            `select slot, replace(encode(value, 'base64'), chr(10), '') as value from set_config('search_path', 'devts', true) path,
            devts.rows_in_pack((null, $1, path, decode($2, 'base64'))::devts.rows)`,
            [`dpacked/${half}`, base64(pack)],
          ),
          expected.map(([name, value]) => ({
            slot: `d${name}`,
            value: base64(value),
          })),
        );
      }
    },
  );

  await t.step(
    "the view, find_job, snapshots and the inventory show the same before and after they are dissolved",
    async () => {
      const ids = await queue.addMany(
        Array.from({ length: 120 }, (_, data) => ({ data })),
      );
      await queue.addMany([{ id: "!", data: 200 }, { id: "ü", data: 201 }]);
      await queue.schedule("yearly", "0 0 1 1 *", { data: 300 });
      await queue.cancel(ids[50] ?? "");
      const gate = Promise.withResolvers<string>();
      const work = queue.work((n) => n < 3 ? `sent ${n}` : gate.promise, {
        concurrency: 1,
      });
      await eventually(async () =>
        (await queue.get(ids[3] ?? ""))?.state === "running"
      );
      assertEquals(
        await database.sql(
          "select state from devts.find_job('test', 'mails', $1)",
          [ids[3]],
        ),
        [{ state: "running" }],
      );
      const closed = work[Symbol.asyncDispose]();
      gate.resolve("late");
      await closed;
      await node.close();

      const feature = "test/mails/jobs";
      const call = async (op: string, args: object): Promise<unknown> =>
        resultOf(
          await database.sql("select devts.call($1, $2)", [
            op,
            JSON.stringify({ feature, ...args }),
          ]),
        );
      const pages = async (
        next: (after: string) => Promise<string[][]>,
      ): Promise<string[][]> => {
        const all: string[][] = [];
        for (
          let page = await next("");
          page.length > 0;
          page = await next(all.at(-1)?.[0] ?? "")
        ) all.push(...page);
        return all;
      };
      const snapshot = (maxBytes: number): Promise<string[][]> =>
        pages(async (after) =>
          tuple(anything, tuple(tuple(array(array(string)), anything)))(
            await call("select", {
              key: "queue",
              items: [],
              from: "",
              to: "~",
              limit: 4_000,
              maxBytes,
              after,
            }),
          )[1][0][0]
        );
      const everything = async (): Promise<unknown[][]> => [
        await database.sql("select * from devts.jobs order by id"),
        await database.sql(
          "select found.* from unnest($1::text[]) given, devts.find_job('test', 'mails', given) found",
          [ids],
        ),
        await snapshot(2_500),
        await snapshot(1e6),
        await pages(async (after) =>
          array(tuple(integer, string, string))(
            await call("feature_rows", {
              keys: ["queue"],
              prefix: "djob/",
              after,
            }),
          )
            .map(([, ...row]) => row)
        ),
      ];
      const packs =
        "select from devts.rows where starts_with(slot, 'dpacked/')";
      assert((await database.sql(packs)).length > 24);
      const before = await everything();
      assert(before.every(({ length }) => length >= ids.length));
      await database.sql(
        `do $$ begin set local search_path = devts; perform dissolve_packs(key_id('${feature}', 'queue')); end $$`,
      );
      assertEquals(await database.sql(packs), []);
      assertEquals(await everything(), before);
    },
  );
});
