/** Checks the links of all pages, and that the reference is complete. */
import { assert, assertEquals } from "@std/assert";
import { z } from "zod";
import { filesUnder, readMember, ROOT } from "../members.ts";

/** Folders whose README describes their files. */
const GUIDED: readonly string[] = ["node/", "routing/"];

/** Returns the text of a page without its code. */
async function textOf(page: URL): Promise<string> {
  return (await Deno.readTextFile(page)).replaceAll(/^```.*?^```/gms, "");
}

/** Returns the anchors of the headings of a page. */
function anchorsOf(text: string): Set<string> {
  const headings = text.matchAll(/^#+ (.*)$/gm);
  return new Set(
    [...headings].map(([, heading = ""]) =>
      heading.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1").toLowerCase()
        .replaceAll(/[^\p{L}\p{N}_ -]/gu, "").trim().replaceAll(" ", "-")
    ),
  );
}

async function exists(file: URL): Promise<boolean> {
  try {
    await Deno.stat(file);
    return true;
  } catch {
    return false;
  }
}

Deno.test("all links of pages lead to existing files and headings", async () => {
  const broken: string[] = [];
  let links = 0;
  for await (const page of filesUnder(ROOT, ".md")) {
    const targets = (await textOf(page)).matchAll(/\]\(([^)\s]+)\)/g);
    for (const [, target = ""] of targets) {
      if (/^[a-z]+:/.test(target)) continue;
      links++;
      const file = new URL(target, page);
      const anchor = decodeURIComponent(file.hash.slice(1));
      file.hash = "";
      const isFound = await exists(file) &&
        (anchor === "" || anchorsOf(await textOf(file)).has(anchor));
      if (!isFound) broken.push(`${page.pathname}: ${target}`);
    }
  }
  assertEquals(broken, []);
  assert(links > 100, `${links} links were found`);
});

Deno.test("code that names a file in its first line is an excerpt of that file", async () => {
  const compact = (code: string): string => code.replaceAll(/\s+/g, " ").trim();
  const outdated: string[] = [];
  let excerpts = 0;
  for await (const page of filesUnder(ROOT, ".md")) {
    const fences = (await Deno.readTextFile(page))
      .matchAll(/^```ts ignore\n\/\/ (examples\/\S+\.ts)\n(.*?)^```/gms);
    for (const [, path = "", code = ""] of fences) {
      excerpts++;
      const source = compact(await Deno.readTextFile(new URL(path, ROOT)));
      for (const part of code.split("// …").map(compact)) {
        if (!source.includes(part)) outdated.push(`${page.pathname}: ${part}`);
      }
    }
  }
  assertEquals(outdated, []);
  assert(excerpts > 0);
});

Deno.test("the pages for users of PostgreSQL need no terms of SQLite or of routing", async () => {
  const path =
    /\/docs\/(tutorial|how-it-works|guides\/.*|deploy\/(?!vms|security).*|runbooks\/(?!servers|lost-disks).*)\.md$/;
  const found: string[] = [];
  let pages = 0;
  for await (const page of filesUnder(ROOT, ".md")) {
    if (!path.test(page.pathname)) continue;
    pages++;
    const prose = (await textOf(page)).replaceAll(/\]\([^)]*\)/g, "");
    const terms = prose.match(/\b(voter|replica|router|lost\s+disk)s?\b/gi);
    if (terms) found.push(`${page.pathname}: ${terms.join(", ")}`);
  }
  assertEquals(found, []);
  assert(pages > 30, `${pages} pages were found`);
});

Deno.test("the README of a package names existing files", async () => {
  const missing: string[] = [];
  for (const folder of GUIDED) {
    const names: string[] = [];
    for await (const { pathname } of filesUnder(new URL(folder, ROOT), ".ts")) {
      names.push(pathname.slice(pathname.lastIndexOf("/") + 1));
    }
    const text = await textOf(new URL(`${folder}README.md`, ROOT));
    for (const [, name = ""] of text.matchAll(/`([\w*]+\.ts)`/g)) {
      const [start = "", end = ""] = name.split("*");
      const isFound = name.includes("*")
        ? names.some((one) => one.startsWith(start) && one.endsWith(end))
        : names.includes(name);
      if (!isFound) missing.push(`${folder}README.md: ${name}`);
    }
  }
  assertEquals(missing, []);
});

/** Returns the cells of each row of those tables of a page whose head has one of some columns. */
async function rowsOf(
  path: string,
  ...columns: readonly string[]
): Promise<string[][]> {
  const tables = (await textOf(new URL(path, ROOT))).match(/(?:^\|.*\n)+/gm) ??
    [];
  return tables.flatMap((table) => {
    const [head = [], , ...rows] = table.trim().split("\n")
      .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
    return columns.some((name) => head.includes(name)) ? rows : [];
  });
}

Deno.test("tests/README.md names an existing test for each guarantee of the manual", async () => {
  const promised = [
    ...await rowsOf(
      "docs/guarantees.md",
      "to reach",
      "remembers the id",
      "guarantee",
    ),
    ...await rowsOf("docs/how-it-works.md", "it takes effect"),
  ].map(([first = ""]) => first.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1"));
  assert(promised.length > 20, `${promised.length} guarantees were found`);
  const rows = await rowsOf("tests/README.md", "claim");
  // A row without a first cell adds a test to the one above.
  const tested = rows.flatMap(([first]) => first ? [first] : []);
  assertEquals(tested.sort(), promised.sort());
  const missing: string[] = [];
  for (const [, , link = "", code = ""] of rows) {
    const [, path = ""] = /\((.+)\)/.exec(link) ?? [];
    const source = await Deno.readTextFile(new URL(`tests/${path}`, ROOT));
    const name = code.slice(1, -1);
    if (!name || !source.includes(name)) missing.push(`${path}: ${name}`);
  }
  assertEquals(missing, []);
});

/** The part of the output of `deno doc --json` that these tests read. */
const Member = z.object({
  name: z.string(),
  kind: z.string().optional(),
  jsDoc: z.object({
    tags: z.array(z.object({ kind: z.string(), value: z.string().optional() }))
      .default([]),
  }).optional(),
});
const Declaration = Member.omit({ name: true }).extend({
  kind: z.string(),
  def: z.object({
    properties: z.array(Member).default([]),
    methods: z.array(Member).default([]),
    tsType: z.object({ value: z.unknown() }).nullish(),
  }),
});
const Api = z.object({
  nodes: z.record(
    z.string(),
    z.object({
      symbols: z.array(
        z.object({ name: z.string(), declarations: z.array(Declaration) }),
      ),
    }),
  ),
});
const Literals = z.array(z.object({ repr: z.string() })).catch([]);

/** Types whose members or values users look up. */
const LOOKED_UP =
  /^Node$|(Options|Limits|Bounds|Counters|Context|Events|Failure)$/;

/** Returns true if something is documented and not deprecated. */
function isCurrent({ jsDoc }: Pick<z.infer<typeof Member>, "jsDoc">): boolean {
  return jsDoc?.tags.every(({ kind }) => kind !== "deprecated") ?? false;
}

/** Returns the default of an option as the reference writes it, if it is a number. */
function defaultOf({ jsDoc }: z.infer<typeof Member>): string {
  const tag = jsDoc?.tags.find(({ kind }) => kind === "default");
  const [digits = ""] = /^[\d_]+(?=,|$)/.exec(tag?.value ?? "") ?? [];
  return digits.replaceAll("_", ",");
}

/** Reads the documentation of some entries, by default the main one. */
async function readApi(
  files: readonly string[] = ["mod.ts"],
): Promise<z.infer<typeof Api>> {
  const { stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["doc", "--quiet", "--json", ...files],
    cwd: ROOT,
    stderr: "inherit",
  }).output();
  return Api.parse(JSON.parse(new TextDecoder().decode(stdout)));
}

/** Returns the names that users look up, each with its default or an empty text. */
async function namesOfApi(): Promise<readonly (readonly [string, string])[]> {
  const { nodes } = await readApi();
  const names: (readonly [string, string])[] = [];
  for (const { symbols } of Object.values(nodes)) {
    for (const { name, declarations } of symbols) {
      for (const { kind, def, jsDoc } of declarations) {
        if (!isCurrent({ jsDoc })) continue;
        if (kind === "class" && name.endsWith("Error")) names.push([name, ""]);
        if (!LOOKED_UP.test(name)) continue;
        for (const member of [...def.properties, ...def.methods]) {
          if (!isCurrent(member) || member.name.startsWith("[")) continue;
          names.push([member.name, defaultOf(member)]);
        }
        const literals = Literals.parse(def.tsType?.value);
        names.push(...literals.map(({ repr }) => [repr, ""] as const));
      }
    }
  }
  return names;
}

Deno.test("the reference has all options, methods, errors, system events, counters and limits, with their defaults", async () => {
  const names = await namesOfApi();
  assert(names.length > 150, `${names.length} names were found`);
  const pages = ["node", "errors", "counters", "limits", "events"].map((name) =>
    `docs/reference/${name}.md`
  );
  const texts = await Promise.all(
    pages.map((page) => textOf(new URL(page, ROOT))),
  );
  const lines = texts.join("\n").split("\n").map((line) => {
    const code = [...line.matchAll(/`([^`]+)`/g)].map(([, text = ""]) => text);
    return { line, words: new Set(code.join(" ").split(/\W+/)) };
  });
  const missing = names.filter(([name, value]) =>
    !lines.some(({ line, words }) => words.has(name) && line.includes(value))
  );
  assertEquals(missing, []);
});

Deno.test("the documentation of the main entry groups all of its names", async () => {
  const source = await Deno.readTextFile(new URL("mod.ts", ROOT));
  const overview = source.slice(0, source.indexOf("@example"));
  const { nodes } = await readApi();
  const missing = Object.values(nodes).flatMap(({ symbols }) => symbols)
    .filter(({ declarations }) => declarations.some(isCurrent))
    .filter(({ name }) => !overview.includes(`\`${name}\``));
  const names = missing.map(({ name }) => name);
  assertEquals(names, [], "Add these names to the first comment of mod.ts");
});

/** Types whose methods applications call. They implement or pass on the others. */
const CALLED =
  /^(?:Node|Scope|Stream|ClusterKeyring|Define\w*|\w+Definition|(?:Log)?Objects(?:Handle)?|KeyedObject|(?:Row)?Store|Log|Labelled|Jobs|JobContext|Topic(?:View)?|Consumer|Workflow|Step|RunSearch|Lock|Coordination|Replicated\w+|Presence|Sessions|RateLimit|Documents|Gateway|(?:Queue|Topic|Log|Run|Workflow)Client|TestClock)$/;

Deno.test("each method that applications call has an example", async () => {
  const { exports } = await readMember(ROOT);
  const { nodes } = await readApi([...exports.values()]);
  const methods = Object.values(nodes).flatMap(({ symbols }) => symbols)
    .filter(({ name }) => CALLED.test(name))
    .flatMap(({ name, declarations }) =>
      declarations.flatMap(({ def }) => def.methods)
        .filter((one) =>
          isCurrent(one) && one.kind === "method" && !one.name.startsWith("[")
        )
        .map(({ name: method, jsDoc }) => ({
          name: `${name}.${method}`,
          tags: jsDoc?.tags ?? [],
        }))
    );
  const all = new Set(methods.map(({ name }) => name));
  assert(all.size > 200, `${all.size} methods were found`);
  // One example is enough for all overloads.
  for (const { name, tags } of methods) {
    if (tags.some(({ kind }) => kind === "example")) all.delete(name);
  }
  assertEquals([...all], []);
});
