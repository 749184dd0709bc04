/** Reads the tables in the snapshot of another server. An answer may not fit into a message, so it travels in chunks. */
import type { Scope } from "../behaviours/scope.ts";
import { propertiesOf } from "../common/properties.ts";
import { isStrings } from "../common/shapes.ts";
import { packRows, unpackRows } from "../storage/packed.ts";
import type { TableReader } from "../storage/snapshots.ts";
import type { StoredRow } from "../storage/types.ts";
import { Packer, unpack, type Wire } from "../wire/carried_bytes.ts";

/** Time that a server has for a chunk, in ms. */
const TIMEOUT = 30_000;
/** Maximum length of a chunk, and the length of all that surrounds it, in bytes. */
const CHUNK = 524_288;
const OVERHEAD = 2_048;

/** The arguments of `get` or of `list`. */
type Query =
  | { readonly keys: readonly string[] }
  | {
    readonly prefix: string;
    readonly after?: string;
    readonly limit?: number;
  };

/** The request for the chunk at an offset of some packed rows. */
export interface TableEvents {
  table(
    request: Query & { id: string; name: string; offset: number },
  ): readonly [bytes: Wire, isLast: boolean];
}

/** Returns a table in the snapshot `id` of a server. */
export function remoteTable(
  scope: Pick<Scope<TableEvents>, "request">,
  server: string,
  id: string,
  name: string,
): TableReader {
  const ask = async (query: Query): Promise<StoredRow[]> => {
    let all = new Uint8Array(0);
    for (;;) {
      const [wire, isLast] = await scope.request(
        server,
        "table",
        { ...query, id, name, offset: all.length },
        { timeout: TIMEOUT },
      );
      const [before, chunk] = [all, unpack(wire)];
      all = new Uint8Array(before.length + chunk.length);
      all.set(before);
      all.set(chunk, before.length);
      if (isLast || chunk.length === 0) return unpackRows(all);
    }
  };
  return {
    get: async (keys) => (await ask({ keys })).map(({ value }) => value),
    list: (prefix, after, limit) =>
      ask({
        prefix,
        ...after !== undefined && { after },
        ...limit !== undefined && { limit },
      }),
  };
}

/** Answers a request of {@linkcode remoteTable}. A snapshot does not change, so each chunk reads its rows again. */
export async function chunkOf(
  { codec, maxMessage }: Pick<Scope, "codec" | "maxMessage">,
  table: TableReader,
  request: unknown,
): Promise<ReturnType<TableEvents["table"]>> {
  const { keys, prefix, after, limit, offset } = propertiesOf(request);
  const bytes = packRows(
    isStrings(keys)
      ? (await table.get(keys)).map((value) => ({ key: "", value }))
      : await table.list(
        String(prefix),
        typeof after === "string" ? after : undefined,
        typeof limit === "number" ? limit : undefined,
      ),
  );
  const packer = new Packer(codec);
  const start = Number(offset);
  const end = start + Math.min(CHUNK, packer.capacityOf(maxMessage - OVERHEAD));
  return [packer.pack(bytes.subarray(start, end)), end >= bytes.length];
}
