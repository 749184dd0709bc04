/** The ways to install and run devts. Their programs are on the `PATH`. */
import { assert } from "@std/assert";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { gunzipSync } from "node:zlib";
import {
  createCache,
  publishCheckout,
} from "../../../tools/release/_publish.ts";
import { registry } from "../../../tools/release/registry.ts";
import { readTar } from "../../../tools/release/tar.ts";
import type { Commands, Project } from "./_project.ts";

/** Installs devts in an empty project. */
export type Setup = (project: Project) => Promise<Commands>;

const DENO = [Deno.execPath(), "run", "-A"];
const PACKAGE = "node_modules/@devts/devts";

/** The setups by name. Only the first three also run on Windows, where package managers need a shell. */
export const SETUPS: Readonly<Record<string, Setup>> = {
  node: (project) => unpack(project, ["node"]),
  deno: (project) => unpack(project, DENO),
  bun: (project) => unpack(project, ["bun"]),

  async npm(project) {
    await writeManifest(project);
    await project.run("npm", "install", tarball());
    return { run: ["node"], devts: ["npx", "@devts/devts"] };
  },

  async pnpm(project) {
    await writeManifest(project);
    await project.run(
      "pnpm",
      "add",
      "--store-dir=.store",
      tarball(),
    );
    return { run: ["node"], devts: ["pnpm", "exec", "devts"] };
  },

  // With Plug'n'Play, the modules and the worker of SQLite load from a zip file.
  async yarn(project) {
    project.env.YARN_GLOBAL_FOLDER = resolve(project.folder, ".store");
    project.env.YARN_ENABLE_TELEMETRY = "false";
    await writeManifest(project);
    await project.run("yarn", "add", `@devts/devts@${tarball()}`);
    return { run: ["yarn", "node"], devts: ["yarn", "devts"] };
  },

  async jsr(project) {
    const jsr = project.resources.use(registry());
    await publishCheckout(jsr);
    project.env.JSR_URL = jsr.url;
    project.env.DENO_DIR = await createCache(
      pathToFileURL(`${project.folder}/`),
    );
    await project.run(Deno.execPath(), "add", "--quiet", "jsr:@devts/devts");
    return { run: DENO, devts: [...DENO, "jsr:@devts/devts/cli"] };
  },
};

function tarball(): string {
  const path = Deno.env.get("TARBALL");
  assert(path, "Set TARBALL to the path that `deno task npm` prints");
  return resolve(path);
}

function writeManifest(project: Project): Promise<void> {
  return project.write("package.json", JSON.stringify({ type: "module" }));
}

/** Installs the npm package without a package manager. It has no dependencies. */
async function unpack(
  project: Project,
  run: readonly string[],
): Promise<Commands> {
  await writeManifest(project);
  const archive = gunzipSync(await Deno.readFile(tarball()));
  for (const [path, contents] of readTar(archive)) {
    await project.write(path.replace(/^package/, PACKAGE), contents);
  }
  return { run, devts: [...run, `${PACKAGE}/_devts.js`] };
}
