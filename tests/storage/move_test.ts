/**
 * An operator moves an application from three SQLite servers to PostgreSQL and back, with the command line alone.
 * `KEYS` sets the number of keys.
 */
import {
  assert,
  assertEquals,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { createNode } from "@devts/devts";
import { documents } from "@devts/devts/documents";
import { jobs } from "@devts/devts/jobs";
import { KeyedObject, objects } from "@devts/devts/objects";
import { postgres } from "@devts/devts/storage/postgres";
import { sessions } from "@devts/devts/sessions";
import type { Storage } from "@devts/devts/storage";
import { sqlite } from "@devts/devts/storage/sqlite";
import { inParallel } from "@devts/node/internal";
import { TestDatabase } from "../../devts/postgres/_database.ts";
import { eventually } from "../../node/tests/_support.ts";

const COUNT = Number(Deno.env.get("KEYS") || 2_000);
const KEYS = Array.from({ length: COUNT }, (_, n) => `account ${n}`);
const JOBS = KEYS.slice(0, COUNT / 10);
const CLI = new URL("../../devts/cli/mod.ts", import.meta.url).href;

class Account extends KeyedObject {
  /** Returns the token of the owner. */
  book(entry: unknown): number {
    this.store.append<unknown>("entry/", entry);
    if (this.alarm === null) this.setAlarm(Date.UTC(2100, 0, 1));
    return this.token;
  }
  state(): { entries: unknown[]; alarm: number | null } {
    return { entries: this.store.list("entry/"), alarm: this.alarm };
  }
  sums(): number[] {
    return this.store.list<Uint8Array>("entry/").map((bytes) =>
      bytes.reduce((sum, byte) => sum + byte, 0)
    );
  }
  override onAlarm(): void {}
}

/** Runs the command line in a process, with the permissions that the manual names. */
async function devts(...args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--no-check",
      "--allow-net",
      "--allow-read",
      "--allow-write",
      CLI,
      ...args,
    ],
  }).output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}

/** Starts the servers of the application. With `voters`, they have fixed ids. */
async function deploy(
  ids: readonly string[],
  storage: (id: string) => Storage,
  voters?: readonly string[],
) {
  const servers = ids.map((id) => {
    const node = createNode({
      cluster: "shop",
      id,
      storage: storage(id),
      voters,
      logLevel: "error",
    });
    return {
      node,
      accounts: node.use("accounts", objects(Account, { idle: 1_000 })),
      mails: node.use("mails", jobs<string>()),
      logins: node.use("logins", sessions()),
      texts: node.use("texts", documents()),
    };
  });
  const join = await Promise.all(
    servers.map(({ node }) => node.listen("tcp://127.0.0.1:0")),
  );
  await Promise.all(servers.map(({ node }) => node.start({ join })));
  await Promise.all(
    servers.map(({ mails }) =>
      mails.schedule("report", "0 0 1 1 *", { data: "report" })
    ),
  );
  const [first] = servers;
  assert(first);
  return {
    ...first,
    devts: (...args: string[]) =>
      devts(...args, "--join", join[0] ?? "", "--cluster", "shop"),
    [Symbol.asyncDispose]: async () =>
      void await Promise.all(servers.map(({ node }) => node.close())),
  };
}

Deno.test("keys and waiting jobs move from three SQLite servers to PostgreSQL and back", async (test) => {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const database = stack.use(await TestDatabase.start());
  const file = `${folder}/shop.devts`;
  const onDisks = async (ids: readonly string[]) =>
    stack.use(await deploy(ids, (id) => sqlite(`${folder}/${id}.db`), ids));
  const large = Array.from(
    { length: 6 },
    (_, n) => new Uint8Array(500_000).fill(n),
  );
  let app = await onDisks(["a", "b", "c"]);
  const tokens: number[] = [];

  await test.step("fill", async () => {
    await inParallel(
      KEYS,
      128,
      async (key) => void await app.accounts.get(key).book(key),
    );
    for (const bytes of large) await app.accounts.get("large").book(bytes);
    await app.mails.addMany(JOBS.map((data) => ({ data })));
    await app.logins.create("session", { user: "ada" }, 3_600_000);
    await app.texts.edit("notes", (doc) => doc.getText().insert(0, "hello"));
    tokens.push(await app.accounts.get("log").book("first"));
  });

  const targets = {
    PostgreSQL: async () =>
      stack.use(await deploy(["p", "q"], () => postgres(database.source))),
    SQLite: () => onDisks(["x", "y", "z"]),
  };
  for (const [name, start] of Object.entries(targets)) {
    await test.step(`back up for ${name}`, async () => {
      const { features } = JSON.parse(
        await app.devts("backup", file, "--freeze", "--json"),
      );
      assertEquals(features, [
        { name: "accounts", keys: COUNT + 2 },
        { name: "logins/all", keys: 1 },
        { name: "mails/jobs", keys: 1 },
        { name: "texts/all", keys: 1 },
      ]);
    });
    await assertRejects(
      () => app.accounts.get("log", { timeout: 300 }).book("lost"),
      Error,
      "frozen",
    );
    await app[Symbol.asyncDispose]();
    app = await start();
    await test.step(`restore into ${name}`, async () => {
      assertStringIncludes(
        await app.devts("restore", file),
        'Restored the backup of "shop"',
      );
    });
    tokens.push(await app.accounts.get("log").book(name));
    await app.mails.add(name);
  }

  await test.step("compare", async () => {
    const { accounts, mails, logins, texts } = app;
    const alarm = Date.UTC(2100, 0, 1);
    await inParallel(
      KEYS,
      128,
      async (key) =>
        assertEquals(await accounts.get(key).state(), {
          entries: [key],
          alarm,
        }),
    );
    assertEquals((await accounts.get("log").state()).entries, [
      "first",
      "PostgreSQL",
      "SQLite",
    ]);
    assertEquals([...new Set(tokens)].sort((a, b) => a - b), tokens);
    assertEquals(
      await accounts.get("large").sums(),
      large.map((_, n) => 500_000 * n),
    );
    assertEquals(await logins.get("session"), { user: "ada" });
    assertEquals((await texts.read("notes")).getText().toString(), "hello");
    const sent: string[] = [];
    mails.work((data) => void sent.push(data), { concurrency: 64 });
    await eventually(() => sent.length >= JOBS.length + 2);
    assertEquals(sent, [...JOBS, "PostgreSQL", "SQLite"]);
  });
});
