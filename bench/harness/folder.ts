/** Creates an empty folder, which is deleted with the stack. Returns its path. */
export async function newFolder(
  stack: AsyncDisposableStack,
): Promise<string> {
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  return folder;
}
