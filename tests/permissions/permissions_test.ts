/** Each feature needs exactly the permissions that the manual names. */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { createIdentityFile, signIdentity } from "@devts/devts/identity";
import { createSecret, encodeSecret } from "@devts/protocol/secret";
import { NatsServer, SERVER } from "../../routing/nats/_nats_server.ts";
import { filesUnder, ROOT } from "../../tools/members.ts";
import { FEATURES } from "./features.ts";

const PROGRAM = new URL("./features.ts", import.meta.url);
/** Matches the error of a program that lacks a permission or an unstable feature. */
const REFUSED = /Requires \w+ access to|NotCapable|--unstable-net/;

/** Returns the permissions of each feature, from the table under "Permissions". */
async function readTable(): Promise<ReadonlyMap<string, readonly string[]>> {
  for await (const file of filesUnder(new URL("docs/", ROOT), ".md")) {
    const page = await Deno.readTextFile(file);
    const table = /^## Permissions\n[^]*?\n(\|[^]*?)\n\n/m.exec(page)?.[1];
    if (table === undefined) continue;
    return new Map(
      table.split("\n").slice(2).map((row) => {
        const [, feature = "", flags = ""] = row.split("|");
        return [feature.trim(), flags.match(/--[^\s`]+/g) ?? []];
      }),
    );
  }
  throw new Error('No page of the manual has a section "Permissions"');
}

/** Makes a folder with the files that the features read. */
async function makeFiles(): Promise<string> {
  const folder = await Deno.makeTempDir();
  const secret = `${encodeSecret(createSecret())}\n`;
  await Deno.writeTextFile(`${folder}/secret`, secret, { mode: 0o600 });
  const authority = await createIdentityFile(`${folder}/authority.json`);
  const { key } = await createIdentityFile(`${folder}/node.json`);
  const from = Date.now();
  const granted = { cluster: "demo", key, from, until: from + 86_400_000 };
  const grant = await signIdentity(authority, granted);
  await Deno.writeTextFile(`${folder}/node.grant.json`, grant);
  return folder;
}

/** Runs the program of a feature and returns its output. */
async function run(
  feature: string,
  flags: readonly string[],
  servers: string,
): Promise<string> {
  const cwd = await makeFiles();
  // A worker thread loads its module from a file of this checkout, which it must read.
  const allowed = flags.map((flag) =>
    flag.startsWith("--allow-read=data.db")
      ? `${flag},${new URL("node", ROOT).pathname}`
      : flag
  );
  const config = `--config=${new URL("deno.json", ROOT).pathname}`;
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", "--no-check", "--no-prompt", config, ...allowed],
      ...[PROGRAM.pathname, feature, servers],
    ],
    cwd,
    env: { NO_COLOR: "1" },
  }).output();
  await Deno.remove(cwd, { recursive: true });
  return [stdout, stderr].map((text) => new TextDecoder().decode(text)).join();
}

const table = await readTable();

Deno.test("the manual names the permissions of each feature", () => {
  assertEquals([...table.keys()].sort(), Object.keys(FEATURES).sort());
});

for (const [feature, flags] of table) {
  const ignore = feature.includes("nats") && SERVER === undefined;
  const name = `${feature} needs the permissions that the manual names`;
  Deno.test({ name, ignore }, async () => {
    await using server = feature.includes("nats")
      ? await NatsServer.start()
      : null;
    const servers = server?.url ?? "";
    assertMatch(await run(feature, flags, servers), /it works/);
    const [last] = flags.slice(-1);
    if (last === undefined) return;
    const output = await run(feature, flags.slice(0, -1), servers);
    assert(REFUSED.test(output), `without ${last}: ${output}`);
  });
}
