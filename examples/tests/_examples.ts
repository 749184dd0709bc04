/** Lists the examples. */

/** The folders of `examples/` in which each file is an example, or a part of one. */
export const FOLDERS: readonly string[] = [
  "apps",
  "demo",
  "events",
  "integrations",
  "layers",
  "stores",
];

/** The paths of the files in those folders, such as `events/chat.ts`. */
export const EXAMPLES: readonly string[] = FOLDERS.flatMap((folder) =>
  [...Deno.readDirSync(new URL(`../${folder}/`, import.meta.url))]
    .filter(({ isFile, name }) => isFile && /\.(?:ts|py)$/.test(name))
    .map(({ name }) => `${folder}/${name}`)
);
