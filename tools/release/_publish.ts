/** Publishes the checkout to a local replacement of JSR, for tests that use devts as its users get it. */
import { assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { publishedMembers, readMember, ROOT } from "../members.ts";
import { publish } from "./publish.ts";
import type { Registry, Release } from "./registry.ts";

const decoder = new TextDecoder();

/** Runs Deno, and resolves to its output. Throws if it fails. */
export async function deno(
  args: string[],
  cwd: URL,
  env: Record<string, string>,
): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args,
    cwd,
    env: { ...env, NO_COLOR: "1" },
  }).output();
  assertEquals(code, 0, decoder.decode(stderr));
  return decoder.decode(stdout);
}

/** Adds the replacements of `@std/*` in `tools/std/`, so that the test needs no access to JSR. */
async function addStandard(jsr: Registry): Promise<void> {
  for await (
    const { name: folder } of Deno.readDir(new URL("tools/std/", ROOT))
  ) {
    const url = new URL(`tools/std/${folder}/`, ROOT);
    const files = new Map<string, Uint8Array<ArrayBuffer>>();
    for await (const { name } of Deno.readDir(url)) {
      files.set(`/${name}`, await Deno.readFile(new URL(name, url)));
    }
    jsr.add({ ...await readMember(url), files });
  }
}

/** Publishes all packages with `deno publish`, and resolves to their releases. */
export async function publishCheckout(
  jsr: Registry,
): Promise<readonly Release[]> {
  await addStandard(jsr);
  const members = await publishedMembers();
  // `published_test.ts` checks their types, with a program outside the checkout.
  const args = [
    "--token=none",
    "--allow-dirty",
    "--no-provenance",
    "--no-check",
  ];
  // One after the other: the first call of `npx` installs the publisher.
  for (const { folder: cwd } of members) {
    const env = { JSR_URL: jsr.url, NO_COLOR: "1" };
    const { code, stderr } = await publish(args, { cwd, env });
    assertEquals(code, 0, decoder.decode(stderr));
  }
  return members.flatMap(({ name }) => jsr.releases.get(name) ?? []);
}

/** Creates an empty cache that shares only the npm packages of the usual one. */
export async function createCache(folder: URL): Promise<string> {
  const cache = new URL("cache/", folder);
  await Deno.mkdir(cache);
  const { npmCache } = JSON.parse(await deno(["info", "--json"], folder, {}));
  await Deno.mkdir(npmCache, { recursive: true });
  await Deno.symlink(npmCache, new URL("npm", cache));
  return fileURLToPath(cache);
}
