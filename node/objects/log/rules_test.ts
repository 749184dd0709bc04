/** Logs on servers in virtual time: growing from one to three, and races that the simulation seldom hits. */
import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { Mutation } from "../../../tests/harness/_mutant.ts";
import { PARTS, type Parts, testFault, World } from "./_world.ts";

const THREE = ["a", "b", "c"];
const KEYS = Array.from({ length: 8 }, (_, n) => `${n}`);

function idsOf(world: World, server: string, key: string): Promise<number[]> {
  const entries = world.get(server).diaries.read(key, { follow: false });
  return world.settle(Array.fromAsync(entries, ({ data }) => data.id));
}

function range(from: number, count: number): number[] {
  return Array.from({ length: count }, (_, n) => from + n);
}

/** Returns a single server with long logs, several in one partition. */
async function single(parts: Parts): Promise<World> {
  const world = new World(parts, ["a"]);
  await world.start("a");
  const { diaries } = world.get("a");
  await world.settle(
    Promise.all(KEYS.map((key) => diaries.get(key).write(1, 20, 10_000))),
  );
  return world;
}

async function grow(world: World): Promise<void> {
  await world.drain("a");
  world.voters = THREE;
  await world.start(...THREE);
}

const RULES: Readonly<
  Record<
    string,
    { check(parts: Parts): Promise<void>; readonly fault: Mutation }
  >
> = {
  "long logs get three replicas, and then stay in memory": {
    async check(parts) {
      const world = await single(parts);
      await grow(world);
      const { diaries } = world.get("b");
      await world.settle(
        Promise.all(KEYS.map((key) => diaries.get(key).write(21, 20, 10_000))),
      );
      world.crash("a");
      for (const key of KEYS) {
        assertEquals(await idsOf(world, "b", key), range(1, 40));
      }
    },
    fault: {
      file: "entry_rows.ts",
      code: "if (cold.whyNotLong !== null) return;",
      fault: "",
    },
  },
  "a log that is too long keeps its replica although nobody calls it, and moves once it is trimmed":
    {
      async check(parts) {
        const world = await single(parts);
        await world.settle(world.get("a").diaries.get("7").inflate(2 ** 31));
        await grow(world);
        assertMatch(
          world.get("b").log.of("warn").join("\n"),
          /stays on the disk of "a" alone.* Diary "7" takes 2049 MiB/,
        );
        await world.settle(world.get("c").diaries.get("7").keep(0));
        await world.settle(world.get("c").diaries.get("7").write(99));
        await world.clock.pass(20_000);
        world.crash("a");
        assertEquals(await idsOf(world, "b", "7"), [99]);
      },
      fault: {
        file: "partition.ts",
        code: "await this.#loadAbove(rules.maxWhole);",
        fault: ";",
      },
    },
  "a page that was read while the log was replaced is read again": {
    async check(parts) {
      const world = new World(parts, null);
      await world.start("a");
      const { diaries } = world.get("a");
      await world.settle(diaries.get("0").write(1, 20, 10_000));
      const first = diaries.read("0", { follow: false }).next();
      await world.clock.pass(1);
      await world.settle(diaries.get("0").rewrite(100, 20, 0));
      assertEquals((await world.settle(first)).value.data.id, 100);
    },
    fault: {
      file: "object_log.ts",
      code: "clears !== this.#clears || from",
      fault: "from",
    },
  },
};

for (const [name, { check, fault }] of Object.entries(RULES)) {
  Deno.test(name, () => check(PARTS));
  testFault(
    `the test finds a broken rule: ${name}`,
    fault,
    (parts) => assertRejects(() => check(parts)),
  );
}

Deno.test("only a log on several replicas is limited to 1 GiB", async () => {
  for (const voters of [["a"], THREE]) {
    const world = new World(PARTS, voters);
    await world.start(...voters);
    const diary = world.get("a").diaries.get("0");
    await world.settle(diary.write(1, 20, 10_000));
    await world.settle(diary.inflate(2 ** 30 - 300_000));
    const writing = world.settle(diary.write(21, 20, 10_000));
    if (voters !== THREE) await writing;
    else await assertRejects(() => writing, Error, "replicas on 3 servers");
    const { end } = await world.settle(diary.summary());
    assertEquals(end, voters === THREE ? 20 : 40);
  }
});
