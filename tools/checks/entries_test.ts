/** Tests which modules the main entries of `@devts/devts` load: each one slows every start. */
import { assert, assertEquals } from "@std/assert";
import { propertiesOf } from "@devts/node/internal";
import { readMember, ROOT } from "../members.ts";

/** The large parts of devts, each with a module that it cannot do without. */
const PARTS = {
  node: "node/node.ts",
  tcp: "transport/tcp.ts",
  state: "node/state/replication/replication.ts",
  paxos: "node/coordination/paxos/proposer.ts",
  objects: "node/objects/objects.ts",
  jobs: "devts/jobs/jobs.ts",
  sqlite: "node/storage/sqlite.ts",
  postgres: "devts/postgres/backend.ts",
  gateway: "devts/gateway/routes.ts",
  dashboard: "devts/inspect/page/page.ts",
  simulation: "routing/sim/virtual_network.ts",
  documents: "devts/documents/document.ts",
} as const;

/** The parts that each entry loads. */
const LOADS: Readonly<Record<string, readonly (keyof typeof PARTS)[]>> = {
  ".": ["node", "tcp"],
  "./browser": ["node"],
  "./client": [],
  "./state": ["state"],
  "./coordination": ["paxos"],
  "./objects": ["paxos", "objects"],
  "./jobs": ["node", "paxos", "objects", "jobs"],
  "./topics": ["node", "paxos", "objects"],
  "./workflows": ["node", "paxos", "objects"],
  "./sessions": ["node", "paxos", "objects"],
  "./rate-limit": ["node", "paxos", "objects"],
  "./documents": ["node", "paxos", "objects", "documents"],
  "./gateway": ["node", "gateway"],
  "./inspect": ["node", "dashboard"],
  "./storage": [],
  "./storage/sqlite": ["sqlite"],
  "./storage/postgres": ["node", "postgres"],
};

const { exports } = await readMember(ROOT);
const IMPORTS = await importsFrom([...exports.values(), PARTS.sqlite]);

for (const [entry, expected] of Object.entries(LOADS)) {
  Deno.test(`@devts/devts${entry.slice(1)} loads ${expected.join(", ") || "no large part"}`, () => {
    const loaded = modulesOf(new URL(exports.get(entry) ?? "", ROOT));
    const parts = Object.entries(PARTS)
      .filter(([, path]) => loaded.has(new URL(path, ROOT).href));
    assertEquals(parts.map(([part]) => part), [...expected]);
  });
}

Deno.test("an import of sqlite() does not load SQLite", () => {
  const loaded = modulesOf(new URL(PARTS.sqlite, ROOT));
  assert(loaded.has("node:fs") && !loaded.has("node:sqlite"));
});

/** The entries that pages bundle. */
const IN_BROWSERS = [
  "./browser",
  "./client",
  "./state",
  ...["gossip", "heartbeat", "hop", "map", "path"].map((one) =>
    `./routing/${one}`
  ),
];
/** Methods that the oldest browsers of `docs/reference/transports.md` lack. */
const TOO_NEW =
  /\.(?:getOrInsert\w*|(?:to|from)(?:Base64|Hex))\(|\b(?:Promise\.try|RegExp\.escape)\(|\bTemporal\.\w+\./;

Deno.test("code for browsers calls no method that only newer browsers have", async () => {
  const modules = new Set(
    IN_BROWSERS.flatMap((
      entry,
    ) => [...modulesOf(new URL(exports.get(entry) ?? "", ROOT))]),
  );
  const found: string[] = [];
  for (const url of modules) {
    if (!url.startsWith("file:")) continue;
    const call = TOO_NEW.exec(await Deno.readTextFile(new URL(url)));
    if (call) found.push(`${url}: ${call[0]}`);
  }
  assertEquals(found, []);
});

Deno.test("the module of each part exists", async () => {
  for (const path of Object.values(PARTS)) {
    assert((await Deno.stat(new URL(path, ROOT))).isFile, path);
  }
});

/** Returns the imports of all modules that these files reach, by URL: not those for types, nor those of `import()`. */
async function importsFrom(
  paths: readonly string[],
): Promise<ReadonlyMap<unknown, readonly string[]>> {
  const source = paths.map((path) => `import "${new URL(path, ROOT)}";`);
  const entry = `data:text/javascript,${encodeURIComponent(source.join(""))}`;
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["info", "--json", entry],
    cwd: ROOT,
  }).output();
  const decoder = new TextDecoder();
  assert(success, decoder.decode(stderr));
  const { modules } = propertiesOf(JSON.parse(decoder.decode(stdout)));
  return new Map(
    recordsOf(modules).map(({ specifier, dependencies }) => [
      specifier,
      recordsOf(dependencies).filter(({ code, isDynamic }) =>
        code && !isDynamic
      )
        .map(({ code }) => String(propertiesOf(code).specifier)),
    ]),
  );
}

/** Returns the URLs of the modules that an import runs. */
function modulesOf(entry: URL): Set<string> {
  assert(IMPORTS.has(entry.href), `${entry} is no module`);
  const loaded = new Set([entry.href]);
  // The loop also visits the modules that it adds.
  for (const module of loaded) {
    for (const next of IMPORTS.get(module) ?? []) loaded.add(next);
  }
  return loaded;
}

function recordsOf(list: unknown): ReturnType<typeof propertiesOf>[] {
  return Array.isArray(list) ? list.map(propertiesOf) : [];
}
