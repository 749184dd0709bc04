import { assertEquals } from "@std/assert";
import { readMember, ROOT } from "../members.ts";

const { name, exports } = await readMember(ROOT);
const page = await Deno.readTextFile(
  new URL("docs/reference/entries.md", ROOT),
);
const ROWS = [...page.matchAll(/^\| `([^`]+)` +\|([^|]*)\|/gm)].map((
  [, entry = "", names = ""],
) => ({
  entry: entry === name ? "." : `.${entry}`,
  names: names.match(/\w+/g) ?? [],
}));

Deno.test("the page of entries lists each entry once", () => {
  const listed = ROWS.map(({ entry }) => entry);
  assertEquals(listed.sort(), [...exports.keys()].sort());
});

Deno.test("each entry exports the names that the page gives for it", async () => {
  const missing: string[] = [];
  for (const { entry, names } of ROWS) {
    const file = new URL(exports.get(entry) ?? entry, ROOT);
    const module: object = await import(file.href);
    const absent = names.filter((name) => !(name in module));
    missing.push(...absent.map((name) => `${name} of ${entry}`));
  }
  assertEquals(missing, []);
});
