import { assert, assertEquals, assertMatch } from "@std/assert";
import { createCache, deno, publishCheckout } from "./_publish.ts";
import { ROOT } from "../members.ts";
import { registry, type Release } from "./registry.ts";
import { scan } from "../checks/scan.ts";

/** Matches the specifiers of other packages that a published module may import. Ours are exact, as they use each other's internal entries. */
const PUBLISHED =
  /^jsr:@std\/[a-z]+@\^\d|^jsr:\/?@devts\/[a-z]+@\d|^npm:\/?(?:croner|d3-force|fast-check|lib0|pg|reflect-metadata|tinyqueue|y-protocols|yjs|@bull-board\/api|@peculiar\/x509|@nats-io\/(?:jetstream|transport-node))@\^?\d|^node:[a-z0-9_/]+$/;

/** Matches a path that is too long for JSR, has other characters than it allows, or a reserved name. */
const REFUSED_PATH =
  /.{96}|[^\w./-]|\/(?:con|prn|aux|nul|com\d|lpt\d|_dist)(?:[./]|$)/i;
/** Matches a statement that changes global types. */
const GLOBAL_TYPES =
  /^(?:declare (?:global|module ["'])|export as namespace|export =|\/\/\/\s+<reference\s+(?:lib|no-default))/m;
/** Maximum size of a package on JSR, in bytes. */
const MAX_SIZE = 20 * 2 ** 20;

const decoder = new TextDecoder();

function foreignImports({ files }: Release): string[] {
  return [...files].flatMap(([path, contents]) => {
    if (!path.endsWith(".ts")) return [];
    const { imports } = scan(decoder.decode(contents));
    return imports.map(({ specifier }) => specifier).filter((it) =>
      !/^\.\.?\//.test(it)
    );
  });
}

/** Copies a program into a folder, with a configuration that maps only the published packages. */
async function copyProgram(
  folder: URL,
  releases: readonly Release[],
): Promise<void> {
  const source = new URL("tools/outside/", ROOT);
  for await (const { name } of Deno.readDir(source)) {
    await Deno.copyFile(new URL(name, source), new URL(name, folder));
  }
  const imports = Object.fromEntries(
    releases.map(({ name, version }) => [name, `jsr:${name}@^${version}`]),
  );
  const { minimumDependencyAge, compilerOptions, unstable } = JSON.parse(
    await Deno.readTextFile(new URL("deno.json", ROOT)),
  );
  await Deno.writeTextFile(
    new URL("deno.json", folder),
    JSON.stringify({
      imports,
      nodeModulesDir: "none",
      minimumDependencyAge,
      compilerOptions,
      unstable,
    }),
  );
}

Deno.test("a program outside the checkout can use the published packages", async (t) => {
  await using jsr = registry();
  const releases = await publishCheckout(jsr);

  await t.step(
    "each entry is published, and no test is",
    () => {
      for (const { name, exports, files } of releases) {
        for (const file of exports.values()) {
          assert(
            files.has(file.slice(1)),
            `${name} ${file}`,
          );
        }
        for (const path of files.keys()) {
          assert(
            !/_(test|bench)\.ts$/.test(path),
            `${name}${path}`,
          );
        }
      }
    },
  );

  await t.step("the files meet the rules that only JSR's server checks", () => {
    for (const { name, files } of releases) {
      const paths = [...files.keys()];
      assertEquals(paths.filter((path) => REFUSED_PATH.test(path)), [], name);
      const lower = new Set(paths.map((path) => path.toLowerCase()));
      assertEquals(
        lower.size,
        paths.length,
        `${name}: names differ only in case`,
      );
      const changingGlobals = paths.filter((path) =>
        path.endsWith(".ts") &&
        GLOBAL_TYPES.test(decoder.decode(files.get(path)))
      );
      assertEquals(changingGlobals, [], name);
      const size = files.values().reduce((sum, { length }) => sum + length, 0);
      assert(size < MAX_SIZE, `${name} has ${size} bytes`);
    }
  });

  await t.step(
    "they import each other and the standard library from JSR",
    () => {
      const imports = releases.flatMap(foreignImports);
      for (const specifier of imports) assertMatch(specifier, PUBLISHED);
      assert(imports.includes("jsr:@std/msgpack@^1.0.3"), imports.join(", "));
      const transport = releases.find(({ name }) =>
        name === "@devts/transport"
      );
      assert(
        imports.includes(`jsr:@devts/transport@${transport?.version}`),
        imports.join(", "),
      );
    },
  );

  const path = await Deno.makeTempDir();
  const folder = new URL(`file://${path}/`);
  try {
    await copyProgram(folder, releases);
    const env = { JSR_URL: jsr.url, DENO_DIR: await createCache(folder) };

    await t.step(
      "a custom transport and a custom router work with them",
      async () => {
        const printed = await deno(
          ["run", "-A", "--check", "main.ts", `unix://${path}/socket`],
          folder,
          env,
        );
        assertEquals(printed.trimEnd().split("\n"), [
          "entry nodes: 1",
          'far heard "hello" from near',
          "sum: 3",
          "connections: 1",
        ]);
      },
    );

    await t.step("the command line makes a secret", async () => {
      const cli = "@devts/devts/cli";
      assertMatch(
        await deno(["run", cli, "secret"], folder, env),
        /^[\w-]{43}$/m,
      );
      const { version } =
        releases.find(({ name }) => name === "@devts/devts") ??
          { version: "" };
      const url = `jsr:@devts/devts@${version}/cli`;
      assertMatch(
        await deno(["run", url, "secret"], folder, env),
        /^[\w-]{43}$/m,
      );
    });

    await t.step("the program uses no other file of the checkout", async () => {
      const graph = JSON.parse(
        await deno(["info", "--json", "main.ts"], folder, env),
      );
      const specifiers: string[] = graph.modules.map((
        module: { readonly specifier: string },
      ) => module.specifier);
      const published = specifiers.filter((it) => it.startsWith(jsr.url));
      assert(published.length > 0);
      const known = [folder.href, jsr.url, "npm:", "node:"];
      const others = specifiers.filter((it) =>
        !known.some((start) => it.startsWith(start))
      );
      assertEquals(others, []);
    });
  } finally {
    await Deno.remove(path, { recursive: true });
  }
});
