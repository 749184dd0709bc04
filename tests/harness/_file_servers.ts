/** Servers in virtual time, each with a real SQLite file. */
import { Book, Servers, VOTERS } from "../../node/objects/tests/_servers.ts";
import { internalObjects } from "../../node/objects/tests/_internals.ts";
import { inThread } from "../../node/storage/_files.ts";

/** Returns servers that use the files `a.db`, `b.db` and `c.db` of a folder. */
export function fileServers(
  folder: string,
  seed = 1,
  voters = VOTERS,
): Servers & Disposable {
  const servers = new Servers(seed);
  const files = new Map<string, Disposable>();
  servers.create = (_, { id }) => {
    files.get(id)?.[Symbol.dispose]();
    const storage = inThread(`${folder}/${id}.db`);
    files.set(id, storage);
    return internalObjects(
      Book,
      { voters, storage },
      { partitions: 12, calm: 1_000 },
    );
  };
  return Object.assign(servers, {
    [Symbol.dispose](): void {
      servers.crash(...voters);
      for (const file of files.values()) file[Symbol.dispose]();
    },
  });
}
