// deno-lint-ignore-file no-console -- writes for a person

/** The command `new`: writes a small project to begin with. */
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import config from "../../deno.json" with { type: "json" };
import {
  type Arguments,
  type Command,
  hintFor,
  UsageError,
} from "./arguments.ts";
import { copyPackage, sourceOf } from "./package_source.ts";
import { CHAT } from "./templates/chat.ts";
import { JOBS } from "./templates/jobs.ts";
import { LEDGER } from "./templates/ledger.ts";
import { ROOMS } from "./templates/rooms.ts";
import {
  firstCommands,
  projectFiles,
  type Runtime,
  type Template,
  VENDOR,
} from "./templates/template.ts";

const TEMPLATES: ReadonlyMap<string, Template> = new Map([
  ["chat", CHAT],
  ["rooms", ROOMS],
  ["jobs", JOBS],
  ["ledger", LEDGER],
]);

/** Writes a project for the runtime that runs the command. */
export const NEW: Command = {
  args: "TEMPLATE [FOLDER]",
  ignores: ["overwrite"],
  about: `writes a small project to a new folder (needs --allow-write, and
--allow-read):
${
  [...TEMPLATES].map(([name, { about }]) => `  ${name.padEnd(8)}${about}`)
    .join("\n")
}`,
  run: create,
};

async function create(
  { args: [name = "", path = name] }: Arguments,
): Promise<void> {
  const template = TEMPLATES.get(name);
  if (template === undefined) {
    const names = [...TEMPLATES.keys()];
    throw new UsageError(
      `There is no template "${name}"${
        hintFor(name, names) || `: choose one of ${names.join(", ")}`
      }`,
    );
  }
  const folder = resolve(path);
  await assertEmpty(folder, path);
  const runtime = runtimeAtHand();
  const source = await sourceOf(import.meta.url);
  const files = projectFiles(template, {
    name: packageName(basename(folder)),
    runtime,
    version: config.version,
    format: source.format,
    isVendored: source.folder !== null,
    secret: encodeSecret(createSecret()),
    password: crypto.randomUUID(),
  });
  for (const [file, text] of files) {
    await mkdir(dirname(join(folder, file)), { recursive: true });
    const mode = file === ".env" ? 0o600 : 0o666;
    await writeFile(join(folder, file), text, { flag: "wx", mode });
  }
  await copyPackage(source, join(folder, VENDOR));
  const copy = source.folder === null
    ? ""
    : `, and this copy of devts to ${VENDOR}`;
  const commands = [`cd ${shellWord(path)}`, ...firstCommands(runtime)];
  console.log(
    `Wrote ${files.size} files to ${path}${copy}. Continue with:\n\n${
      commands.map((command) => `  ${command}`).join("\n")
    }\n\nREADME.md in the folder says more.`,
  );
}

/** @throws {Error} If the folder has files, which a project could mix with. */
async function assertEmpty(folder: string, path: string): Promise<void> {
  const names = await readdir(folder).catch((error) => {
    if (error.code === "ENOENT") return [];
    if (error.code === "ENOTDIR") return [path]; // a file
    throw error;
  });
  if (names.length === 0) return;
  throw new Error(
    `Cannot write a project to "${path}": it exists and is not empty. Name another one as the last argument`,
  );
}

function runtimeAtHand(): Runtime {
  if ("Deno" in globalThis) return "deno";
  return "Bun" in globalThis ? "bun" : "node";
}

/** Returns a valid name of an npm package that resembles the name of the folder. */
function packageName(folder: string): string {
  const name = folder.toLowerCase().replaceAll(/[^a-z0-9-]+/g, "-")
    .replaceAll(/^-+|-+$/g, "");
  return name || "project";
}

/** Quotes a path for a shell if it needs quotes. */
function shellWord(path: string): string {
  if (/^[\w./-]+$/.test(path)) return path;
  return `'${path.replaceAll("'", `'\\''`)}'`;
}
