/** The power of a whole cluster fails. */
import { assert, assertEquals } from "@std/assert";
import { VOTERS } from "../../node/objects/tests/_servers.ts";
import { seededRandom } from "@devts/routing/testing";
import { fileServers } from "../harness/_file_servers.ts";
import { type Cut, HAS_NO_POWER_CUTS, PowerDisk } from "../harness/power.ts";
import { testSeedLoop } from "../harness/seeds.ts";

const PROGRAM =
  new URL("../harness/_power_program.ts", import.meta.url).pathname;

testSeedLoop(
  "three servers keep all acknowledged writes through a power failure, unless their disks ignore syncs",
  2,
  async (seeds) => {
    using disk = new PowerDisk();
    const timer = setInterval(() => disk.writeBack(), 50);
    const { success } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-check", PROGRAM],
      env: disk.env,
    }).spawn().status;
    clearInterval(timer);
    assert(success);
    assertEquals(disk.unseen(), []);
    const moments: number[][] = JSON.parse(
      await Deno.readTextFile(`${disk.env.POWER_TRACE}.json`),
    );
    const isWhole = async (
      seed: number,
      cut: Cut & { at: number },
    ): Promise<boolean> => {
      using servers = fileServers(disk.cut(cut), seed);
      await servers.start(...VOTERS);
      return (await servers.read("a")).every((lines, book) =>
        lines.every((line, n) => line === n) &&
        (moments[book]?.[lines.length] ?? Infinity) > cut.at
      );
    };
    for (const seed of seeds) {
      const random = seededRandom(seed);
      const [at, share] = [Math.floor(random() * disk.now), random()];
      assert(
        await isWhole(seed, {
          at,
          index: random(),
          survives: () => random() < share,
        }),
        `seed ${seed}`,
      );
    }
    assert(!await isWhole(1, { at: disk.now, syncs: false }));
  },
  { ignore: HAS_NO_POWER_CUTS },
);
