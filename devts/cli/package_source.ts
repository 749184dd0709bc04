/**
 * Finds out where the running package came from, so that a new project uses the same one. No registry has the
 * version of a checkout or a tarball, so the project gets a copy of that.
 */
import { type Properties, propertiesOf } from "@devts/node/internal";
import { cp, readFile, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const NAME = "@devts/devts";
/** Paths in which Deno and pnpm keep packages of a registry. */
const FROM_REGISTRY = /[\\/]@devts(?:[\\/]devts[\\/]|\+devts@)\d+\.\d+\.\d+/;

/** The origin of the running package. */
export interface PackageSource {
  /** `jsr` for the sources, and `npm` for the built package. */
  readonly format: "jsr" | "npm";
  /** The folder to copy; `null` if a registry has the package. */
  readonly folder: string | null;
}

/** Returns the origin of the package that has a module. */
export async function sourceOf(moduleUrl: string): Promise<PackageSource> {
  if (!moduleUrl.startsWith("file:")) return { format: "jsr", folder: null };
  let folder = fileURLToPath(moduleUrl);
  while (folder !== dirname(folder)) {
    folder = dirname(folder);
    if ((await jsonAt(join(folder, "deno.json"))).name === NAME) {
      return { format: "jsr", folder };
    }
    if ((await jsonAt(join(folder, "package.json"))).name === NAME) {
      return {
        format: "npm",
        folder: await isPublished(folder) ? null : folder,
      };
    }
  }
  return { format: "npm", folder: null };
}

/** Copies a package that no registry has into a folder. */
export async function copyPackage(
  { format, folder }: PackageSource,
  target: string,
): Promise<void> {
  if (folder === null) return;
  const filter = (path: string): boolean =>
    !/^node_modules$|_test\.ts$/.test(basename(path));
  const options = { recursive: true, dereference: true, filter };
  if (format === "npm") return await cp(folder, target, options);
  const config = await jsonAt(join(folder, "deno.json"));
  const workspace = [config.workspace ?? []].flat().map(String)
    .filter((member) => member !== "./tools");
  for (const path of ["devts", "mod.ts", "LICENSE", ...workspace]) {
    await cp(join(folder, path), join(target, path), options);
  }
  const text = JSON.stringify({ ...config, workspace }, null, 2);
  await writeFile(join(target, "deno.json"), `${text}\n`);
}

/** Returns true if the path of an installed package, or the lock file of npm or Bun, shows a registry. */
async function isPublished(folder: string): Promise<boolean> {
  if (FROM_REGISTRY.test(folder)) return true;
  const { packages } = await jsonAt(join(folder, "../../.package-lock.json"));
  const entry = propertiesOf(packages)[`node_modules/${NAME}`];
  return /^https?:.*\/-\/devts-/.test(String(propertiesOf(entry).resolved)) ||
    /\["@devts\/devts@\d/.test(await textAt(join(folder, "../../../bun.lock")));
}

async function jsonAt(path: string): Promise<Properties> {
  try {
    return propertiesOf(JSON.parse(await textAt(path)));
  } catch {
    return {};
  }
}

/** Returns the text of a file, or an empty string if there is none. */
function textAt(path: string): Promise<string> {
  return readFile(path, "utf8").catch((error) => {
    if (error.name === "NotCapable") throw error;
    return "";
  });
}
