/** An application that stores a row in the file of its argument. It registers no tests. */
import { sqlite } from "./sqlite.ts";

const [path] = Deno.args;
if (import.meta.main && path !== undefined) {
  const table = await sqlite(path).open({ cluster: "test", name: "cart" });
  await table.commit([{ key: "a", value: new Uint8Array([1]) }]);
  const rows = (await Array.fromAsync(table.read())).flat();
  await table.close();
  await Deno.stdout.write(new TextEncoder().encode(`${rows.length} row\n`));
}
