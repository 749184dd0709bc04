/** Loads the files of a group into one isolate. The modules that `groups.ts` writes import it. */
import { startFile } from "./_depth.ts";
import { wrapTests } from "./_wrap_tests.ts";

/** Path of the file that registers its tests now. */
let current = "";

// Deno knows only the module of the group, so each name starts with the file, as Deno would print it.
wrapTests((test) => ({ ...test, name: `./${current} => ${test.name}` }));

/** Registers the tests of a file. If its import throws, that is a failed test, and the other files still run. */
export async function add(
  file: string,
  load: () => Promise<unknown>,
): Promise<void> {
  current = file;
  startFile();
  try {
    await load();
  } catch (error) {
    Deno.test("the file loads", () => Promise.reject(error));
  }
}
