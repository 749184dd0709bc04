/** Builds folders that several test files read, such as an empty database, once for a run. */

/** Names the folder with the fixtures of a run. `deno task test` creates and removes it. */
export const FIXTURES = "TEST_FIXTURES";

/**
 * Returns the path of a folder that all tests of the run read, and none may change. Returns `null` outside of
 * `deno task test`, or if `build` does.
 *
 * @param build Returns a new temporary folder with the contents. Tests that start together may each call it, so
 * that none waits for another.
 */
export async function fixture(
  name: string,
  build: () => Promise<string | null>,
  parent: string | undefined = Deno.env.get(FIXTURES),
): Promise<string | null> {
  if (!parent) return null;
  const path = `${parent}/${name}`;
  if (await exists(path)) return path;
  const built = await build();
  if (built === null) return null;
  try {
    // Renaming is atomic, and fails if another test was faster.
    await Deno.rename(built, path);
  } catch (error) {
    await Deno.remove(built, { recursive: true });
    if (!await exists(path)) throw error;
  }
  return path;
}

function exists(path: string): Promise<boolean> {
  return Deno.stat(path).then(() => true, () => false);
}
