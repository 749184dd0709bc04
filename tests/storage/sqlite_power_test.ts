/** A SQLite file through power failures and failed syncs. `RUNTIMES=node,bun` adds other runtimes. */
import { DatabaseSync } from "node:sqlite";
import { assertEquals, assertGreaterOrEqual, assertMatch } from "@std/assert";
import { keysIn } from "../../node/storage/_files.ts";
import { seededRandom } from "@devts/routing/testing";
import {
  type Cut,
  HAS_NO_POWER_CUTS as ignore,
  PowerDisk,
} from "../harness/power.ts";
import { testSeedLoop } from "../harness/seeds.ts";
import { type Runtime, RUNTIMES, Server } from "../harness/_sqlite_servers.ts";

async function start(
  disk: PowerDisk,
  runtime: Runtime,
): Promise<Server & AsyncDisposable> {
  const path = `${disk.folder}/a.db`;
  const server = new Server([...runtime(path), path], disk.env);
  assertEquals(await server.line(), "open");
  return Object.assign(server, { [Symbol.asyncDispose]: () => server.kill() });
}

function keysAfter(disk: PowerDisk, cut?: Cut): Promise<string[]> {
  return keysIn(`${disk.cut(cut)}/a.db`);
}

for (const [name, runtime] of Object.entries(RUNTIMES)) {
  testSeedLoop(
    `${name}: a file opens with all its commits after a power failure, unless the disk ignores syncs`,
    8,
    async (seeds) => {
      using disk = new PowerDisk();
      await using server = await start(disk, runtime);
      const moments: number[] = [];
      // So many commits restart the log, which then has old frames.
      for (let n = 0; n < 220; n++) {
        assertEquals(await server.ask(`change ${n}`), "done");
        moments.push(disk.now);
        disk.writeBack();
      }
      await server.ask("close");
      assertEquals(disk.unseen(), []);
      for (const seed of seeds) {
        const random = seededRandom(seed);
        const [at, share] = [Math.floor(random() * disk.now), random() ** 0.2];
        const keys = await keysAfter(disk, {
          at,
          index: random(),
          survives: () => random() < share,
        });
        const lost = moments.filter((one, n) =>
          one <= at && !keys.includes(`${n}`)
        );
        assertEquals(lost, [], `seed ${seed}`);
      }
      // The last commit is torn, and each index names a frame from before the restart.
      const at = (moments.at(-1) ?? 0) - 200;
      for (const index of [0.3, 0.4, 0.5, 0.6]) {
        let sectors = 0;
        const survives = (): boolean => ++sectors % 12 > 0;
        const { length } = await keysAfter(disk, { at, index, survives });
        assertGreaterOrEqual(length, moments.length - 1);
      }
      assertEquals(await keysAfter(disk, { syncs: false }), []);
    },
    { ignore },
  );

  Deno.test(
    `${name}: commits after a failed sync survive a power failure, also after a restart beside a reader`,
    { ignore },
    async () => {
      using disk = new PowerDisk();
      await using first = await start(disk, runtime);
      const failOnce = async (): Promise<void> => {
        disk.fail("sync", 100);
        assertMatch(await first.ask("change z"), /^refused/);
        disk.fail("sync", 0);
      };
      await failOnce();
      assertEquals(await first.ask("set a"), "done");
      assertEquals((await keysAfter(disk))[0], "a");
      // The trace would lack the rewritten log, as `node:fs` of Bun writes without the C library.
      if (name.endsWith("bun")) return;
      await failOnce();
      await first.kill();
      // It recovers the failed commit from the cache, and would block a checkpoint.
      using tool = new DatabaseSync(`${disk.folder}/a.db`, { readOnly: true });
      tool.exec("BEGIN; SELECT count(*) FROM devts");
      await using second = await start(disk, runtime);
      assertEquals(await second.ask("set b"), "done");
      assertEquals((await keysAfter(disk)).slice(0, 2), ["a", "b"]);
    },
  );
}
