import { assertEquals } from "@std/assert";
import { filesUnder, ROOT } from "../members.ts";
import { lineAt, scan } from "./scan.ts";

Deno.test("no module calls Object(value), whose type is any: use propertiesOf()", async () => {
  const places: string[] = [];
  for await (const file of filesUnder(ROOT, ".ts", ".tsx")) {
    const { code } = scan(await Deno.readTextFile(file));
    for (const { index } of code.matchAll(/(?<![\w.#])Object\(/g)) {
      places.push(
        `${file.href.slice(ROOT.href.length)}:${lineAt(code, index)}`,
      );
    }
  }
  assertEquals(places, []);
});
