/**
 * The promises of `once` with the npm package: in Node.js, and for `Bun.SQL`.
 * The commands are in the variable RUNTIMES: `RUNTIMES=node,bun`. `deno task npm` has to come first.
 */
import { assert } from "@std/assert";
import {
  PgBouncer,
  PGBOUNCER_BIN,
  Postgres,
  POSTGRES_BIN,
} from "../../devts/postgres/_server.ts";
import { ROOT } from "../../tools/members.ts";

const runtimes = Deno.env.get("RUNTIMES")?.split(",") ?? [];
const bun = runtimes.find((one) => one.endsWith("bun"));
const node = runtimes.findLast((one) => one.endsWith("node"));

const LATEST = [
  "pg@8.23.1 postgres@4.4.0 drizzle-orm@0.45.4 kysely@0.29.10 knex@3.3.0 sequelize@6.37.8 typeorm@1.1.4",
  "@prisma/client@7.10.1 @prisma/adapter-pg@7.10.1 temporal-polyfill@1",
  "@prisma/orm-postgres@8.1.0 @prisma/orm-framework@8.1.0 @prisma/orm-family-sql@8.1.0 @prisma/orm-target-postgres@8.1.0",
].join(" ");
const FILES = [
  "_prisma",
  "_prisma_8",
  "_proxy",
  "tests/_libraries",
  "tests/_program",
  "tests/_promises",
  "tests/_trial",
];

/** Runs a command, and resolves to its output. */
async function run(
  command: string,
  cwd: string,
  ...args: string[]
): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(command, {
    args,
    cwd,
  }).output();
  const output = await new Blob([stdout, stderr]).text();
  assert(success, output);
  return output;
}

function test(
  name: string,
  runtime: string | undefined,
  libraries: readonly string[],
): void {
  const isPooled = libraries.includes("Bun.SQL");
  Deno.test({
    name: `once keeps its promises with ${name}`,
    ignore: !runtime || !POSTGRES_BIN || isPooled && !PGBOUNCER_BIN,
    async fn() {
      await using stack = new AsyncDisposableStack();
      const folder = await Deno.makeTempDir();
      stack.defer(() => Deno.remove(folder, { recursive: true }));
      await Deno.mkdir(`${folder}/tests`);
      await Deno.writeTextFile(`${folder}/package.json`, '{"type":"module"}');
      for (const file of FILES) {
        await Deno.copyFile(
          new URL(`devts/postgres/${file}.ts`, ROOT),
          `${folder}/${file}.ts`,
        );
      }
      const flags = [
        "--install-links",
        "--ignore-scripts",
        "--legacy-peer-deps",
        "--no-audit",
      ];
      await run(
        "npm",
        folder,
        "install",
        ...flags,
        new URL("dist", ROOT).pathname,
        ...LATEST.split(" "),
      );
      const server = stack.use(await Postgres.start());
      const poolers = isPooled
        ? [stack.use(await PgBouncer.start(server)).url]
        : [];
      for (const pooler of ["", ...poolers]) {
        const output = await run(
          runtime ?? "",
          folder,
          "tests/_program.ts",
          server.url,
          pooler,
          ...libraries,
        );
        assert(output.includes("all promises hold"), output);
        // Bun prints an unhandled rejection this way, and a test program outlives it.
        assert(!/^error: /m.test(output), output);
      }
    },
  });
}

test("Bun.SQL, also through PgBouncer", bun, ["Bun.SQL", "Drizzle on Bun.SQL"]);
test("the libraries in Node.js", node, [
  "pg",
  "postgres.js",
  "Drizzle on pg",
  "Drizzle on postgres.js",
  "Kysely",
  "Knex",
  "Sequelize",
  "Prisma 7",
  "Prisma 8",
  "TypeORM",
]);
