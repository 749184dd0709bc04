/**
 * Servers in other runtimes on one database, with the npm package. Their commands are in the variable RUNTIMES:
 * `RUNTIMES=node,bun`. `deno task npm` has to come first.
 */
import { assertEquals, assertRejects } from "@std/assert";
import { Postgres, POSTGRES_BIN, sql } from "../../devts/postgres/_server.ts";
import { tempFolder } from "../../node/storage/_files.ts";
import { ROOT } from "../../tools/members.ts";
import { Fleet } from "../harness/postgres_fleet.ts";

const runtimes = Deno.env.get("RUNTIMES")?.split(",") ?? [];

async function install(folder: string, name: string): Promise<void> {
  const { code, stderr } = await new Deno.Command("npm", {
    args: [
      "install",
      "--install-links",
      "--ignore-scripts",
      "--prefix",
      folder,
      name,
    ],
  }).output();
  assertEquals(code, 0, new TextDecoder().decode(stderr));
}

Deno.test({
  name:
    "servers on Deno, Node.js and Bun share a database, with pg and Bun.SQL, on TCP and on the relay",
  ignore: runtimes.length === 0 || !POSTGRES_BIN,
  async fn() {
    const folder = await Deno.makeTempDir();
    try {
      await Deno.writeTextFile(`${folder}/package.json`, '{"type":"module"}');
      const program = `${folder}/program.ts`;
      await Deno.copyFile(
        new URL("tests/harness/postgres_program.ts", ROOT),
        program,
      );
      await install(folder, new URL("dist", ROOT).pathname);
      await using database = await Postgres.start();
      await using fleet = new Fleet(database.url);
      const commands = runtimes.map((runtime) =>
        // Bun would install a missing package by itself.
        runtime.endsWith("bun")
          ? [runtime, "--no-install", program]
          : [runtime, program]
      );
      for (const command of commands) {
        await assertRejects(
          () => fleet.start({ command }),
          Error,
          "npm install pg",
        );
      }
      await install(folder, "pg@8");
      const withBunSql = commands.filter(([runtime]) =>
        runtime?.endsWith("bun")
      )
        .map((command) => ["env", "DRIVER=bun", ...command]);
      const relayed = [...commands, ...withBunSql]
        .map((command) => ["env", "RELAY=true", ...command]);
      await fleet.start();
      fleet.load();
      // Each takes all keys from the one before.
      for (const command of [...commands, ...withBunSql, ...relayed]) {
        await fleet.start({ command });
        await fleet.signalFirst(1, "SIGTERM");
        await fleet.progress();
      }
      assertEquals(await fleet.losses(), [], fleet.log);
      assertEquals(fleet.failures, []);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});

const bun = runtimes.find((runtime) => runtime.endsWith("bun"));

Deno.test({
  name: "a test on Bun runs a node inside a transaction of its pool",
  ignore: !bun || !POSTGRES_BIN,
  async fn() {
    using folder = tempFolder();
    const program = `${folder.path}/program.ts`;
    await Deno.copyFile(
      new URL("tests/harness/bun_rollback_program.ts", ROOT),
      program,
    );
    await install(folder.path, new URL("dist", ROOT).pathname);
    await using database = await Postgres.start();
    const { code, stdout, stderr } = await new Deno.Command(bun ?? "", {
      args: ["--no-install", program, database.url],
      signal: AbortSignal.timeout(60_000),
    }).output();
    const [output, log] = [stdout, stderr].map((bytes) =>
      new TextDecoder().decode(bytes)
    );
    assertEquals(output, "sent to ada\n".repeat(2), log);
    assertEquals(code, 0, log);
    assertEquals(
      await sql(database.url, "select relname from pg_stat_user_tables"),
      [],
    );
  },
});
