/** Three servers whose disks are lost, and their backups. */
import { assert, assertEquals } from "@std/assert";
import { createNode } from "@devts/devts";
import { memory } from "@devts/transport/memory";
import { eventually, Log } from "../../tests/_support.ts";
import { sqlite, type SqliteStorage } from "../../storage/sqlite.ts";
import { KeyedObject, type Objects, objects } from "../mod.ts";

const SERVERS = ["a", "b", "c"];

class Book extends KeyedObject {
  write(line: number): void {
    this.store.append("line/", line);
  }
  lines(): number[] {
    return this.store.list("line/");
  }
}

/** A server of the cluster. */
interface Server extends AsyncDisposable {
  readonly storage: SqliteStorage;
  readonly books: Objects<Book>;
}

/** Creates a folder for the files. Returns it, and a function that starts a server with one of them. */
async function setUp(stack: AsyncDisposableStack) {
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const transport = memory();
  const start = async (id: string, file: string, acceptLoss = false) => {
    const logger = new Log();
    const node = createNode({ cluster: "test", id, transport, logger });
    await node.listen(`memory://${id}`);
    await node.join(...SERVERS.map((other) => `memory://${other}`));
    const storage = sqlite(`${folder}/${file}`);
    const options = { voters: SERVERS, storage, acceptLoss };
    const books = node.use("books", objects(Book, options));
    const close = (): Promise<void> => node.close();
    return { storage, books, [Symbol.asyncDispose]: close };
  };
  return { folder, start };
}

Deno.test("objects() goes on with backups of all files, made one after the other while owners changed", async () => {
  await using stack = new AsyncDisposableStack();
  const { folder, start } = await setUp(stack);
  const keys = Array.from({ length: 8 }, (_, i) => `book ${i}`);
  const writeAll = async ({ books }: Server, line: number): Promise<void> => {
    await Promise.all(keys.map((key) => books.get(key).write(line)));
  };

  let servers: Server[] = await Promise.all(
    SERVERS.map((id) => start(id, id)),
  );
  await Promise.all(servers.map(({ books }) => books.ready));
  let line = 0;
  for (const [i, id] of SERVERS.entries()) {
    const server = servers[i];
    assert(server);
    await writeAll(server, line++);
    await server.storage.backup(`${folder}/copy of ${id}`);
    // Its objects get other owners, which the earlier backups do not know.
    await server[Symbol.asyncDispose]();
    servers[i] = await start(id, id);
    await servers[i]?.books.ready;
  }
  await Promise.all(servers.map((server) => server[Symbol.asyncDispose]()));

  servers = await Promise.all(
    SERVERS.map((id) => start(id, `copy of ${id}`, true)),
  );
  for (const server of servers) stack.use(server);
  await Promise.all(servers.map(({ books }) => books.ready));
  const [first, second] = servers;
  assert(first && second);
  for (const key of keys) {
    const lines = await first.books.get(key).lines();
    // All that was written before the first copy, and nothing out of order.
    assert(lines.length > 0, key);
    assertEquals(lines, lines.map((_, i) => i));
  }
  await writeAll(second, 100);
  await eventually(() => second.books.counters.partitionsWithoutOwner === 0);
});

Deno.test("objects() keeps writes that only the newest copy has, also if all servers stop as soon as they are ready", async () => {
  await using stack = new AsyncDisposableStack();
  const { folder, start } = await setUp(stack);
  const startAll = async (
    ids: string[],
    prefix: string,
    acceptLoss = false,
  ) => {
    const servers = await Promise.all(
      ids.map(async (id) =>
        stack.use(await start(id, prefix + id, acceptLoss))
      ),
    );
    await Promise.all(servers.map(({ books }) => books.ready));
    return servers;
  };
  const stop = (...servers: Server[]) =>
    Promise.all(servers.map((server) => server[Symbol.asyncDispose]()));
  const keys = Array.from({ length: 32 }, (_, i) => `book ${i}`);

  const [a, b, c] = await startAll(SERVERS, "");
  assert(a && b && c);
  await a.storage.backup(`${folder}/copy of a`);
  await b.storage.backup(`${folder}/copy of b`);
  // Without "a", each commit needs "c".
  await stop(a);
  await Promise.all(keys.map((key) => c.books.get(key).write(7)));
  await c.storage.backup(`${folder}/copy of c`);
  await stop(b, c);

  await stop(...await startAll(SERVERS, "copy of ", true));
  const [server] = await startAll(["a", "b"], "copy of ");
  assertEquals(
    await Promise.all(keys.map((key) => server?.books.get(key).lines())),
    keys.map(() => [7]),
  );
});

Deno.test("objects() goes on with the last disk of three if the application accepts the loss", async () => {
  await using stack = new AsyncDisposableStack();
  const { start } = await setUp(stack);
  const before = await Promise.all(SERVERS.map((id) => start(id, id)));
  await Promise.all(before.map(({ books }) => books.ready));
  const keys = Array.from({ length: 8 }, (_, i) => `book ${i}`);
  for (const key of keys) await before[0]?.books.get(key).write(7);
  await Promise.all(before.map((server) => server[Symbol.asyncDispose]()));

  const servers = await Promise.all(
    SERVERS.map((id) => start(id, id === "b" ? id : `new ${id}`, true)),
  );
  for (const server of servers) stack.use(server);
  await Promise.all(servers.map(({ books }) => books.ready));
  for (const { books } of servers) {
    const lines = await Promise.all(keys.map((key) => books.get(key).lines()));
    assertEquals(lines, keys.map(() => [7]));
  }
});
