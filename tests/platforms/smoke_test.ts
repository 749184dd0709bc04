/**
 * Installs devts as a user does, and runs the README's program, the command line, backups and a cluster of two.
 * It needs no shell, so it also runs on Windows.
 *
 * `SETUPS` names setups of `smoke/_setups.ts`, such as `node,deno,bun`. `TARBALL` is the path of the npm package.
 * On Linux it needs root. Elsewhere, port 7946 must be free.
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { ROOT } from "../../tools/members.ts";
import { IS_WINDOWS, type Program } from "./smoke/_program.ts";
import { type Commands, Project } from "./smoke/_project.ts";
import { SETUPS } from "./smoke/_setups.ts";

const README = await Deno.readTextFile(new URL("README.md", ROOT));
const SHOP = Array.from(
  README.matchAll(/^```ts ignore check\n([^]*?)^```/gm),
  ([, code]) => code,
).join("\n");
const SERVER = await Deno.readTextFile(
  new URL("smoke/_server.ts", import.meta.url),
);

/** A program that prints the status and the body of a URL. The test itself may be in another network. */
const GET = `const response = await fetch(Deno.args[0]);
console.log(response.status, await response.text());`;

async function testShop(
  t: Deno.TestContext,
  project: Project,
  { run, devts }: Commands,
): Promise<void> {
  await project.write("shop.ts", SHOP);
  const open = async (seat: number): Promise<Program> => {
    const shop = project.start([...run, "shop.ts"]);
    assertEquals(await shop.prints(/^seat \d+$/m), `seat ${seat}`);
    return shop;
  };
  let shop = await open(1);

  await t.step("the README's workflow, topic and job run", async () => {
    await shop.prints(/^Seat 1 is sold$/m);
    await shop.prints(/^How was seat 1, Ada\?$/m);
  });

  await t.step("the command line serves the dashboard", async () => {
    await using page = project.start([...devts, "page"]);
    const url = await page.prints(/http:\/\/\S+(?=\s)/);
    const answer = await project.run(
      Deno.execPath(),
      "eval",
      "--no-config",
      GET,
      url,
    );
    assertMatch(answer, /^200 <!doctype html>/i);
  });

  await t.step("a second server cannot open the file", async () => {
    const second = project.start([...run, "shop.ts"]);
    await second.prints(/another process has it open/);
    await second.exits(1);
  });

  const file = "my backups/shop.devts";
  let piped: Uint8Array | undefined;
  await t.step("a backup replaces a file, or goes to the output", async () => {
    await Deno.mkdir(`${project.folder}/my backups`);
    await project.run(...devts, "backup", file);
    await project.run(...devts, "backup", file);
    piped = await project.start([...devts, "backup", "-"]).exits();
  });

  await t.step("the data survives a kill", async () => {
    await shop.stop("SIGKILL");
    shop = await open(2);
  });

  for (const [source, input] of [[file], ["-", piped]] as const) {
    await t.step(
      `a restore from "${source}" undoes the last sale`,
      async () => {
        await project.start([...devts, "restore", source, "--overwrite"], input)
          .exits();
        const code = await shop.stop("SIGINT");
        if (!IS_WINDOWS) assertEquals(code, 0);
        shop = await open(2);
      },
    );
  }
  await shop.stop("SIGKILL");
}

async function testPair(
  project: Project,
  { run, devts }: Commands,
): Promise<void> {
  await project.write("server.ts", SERVER);
  const secret = (await project.run(...devts, "secret")).trim();
  for (const [id, seat] of [["a", 1], ["b", 2]] as const) {
    const server = project.start([...run, "server.ts", id, secret]);
    assertEquals(await server.prints(/sold seat \d/), `sold seat ${seat}`);
  }
}

for (const name of Deno.env.get("SETUPS")?.split(",") ?? [""]) {
  Deno.test(`devts works with the setup "${name}"`, async (t) => {
    const setup = SETUPS[name];
    assert(setup, `Set SETUPS to some of: ${Object.keys(SETUPS)}`);
    await using project = new Project();
    const commands = await setup(project);
    await project.isolate();
    await testShop(t, project, commands);
    await t.step(
      "two servers form one cluster, and replace copies of their files",
      () => testPair(project, commands),
    );
  });
}
