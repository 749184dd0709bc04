/** Reads single rows of keys that are not in memory, so that a class with lanes lists and expires keys without loading them. */
import type { Codec } from "@devts/protocol";
import { decodeExact } from "../../wire/exact_data.ts";
import { PAGE_BYTES } from "../cold/load.ts";
import { endOf } from "../cold/rules.ts";
import type { Quorum } from "../replication/quorum.ts";
import { isAt, newestOf } from "../replication/replica_reads.ts";
import { LABELS, RESERVED } from "../built_in/reserved_rows.ts";
import {
  type Answer,
  DATA,
  type Head,
  isOk,
  type Replica,
  RESULT,
  type Row,
  type Selection,
  type Term,
} from "../wire/replica.ts";

/** Number of rows that `clear` leaves from which a key is loaded instead. */
const MAX_KEPT = 200;

interface Context {
  readonly quorum: Quorum;
  readonly self: string;
  readonly codec: Codec;
}

/** Returns the head of a key from a list. A database would answer `head` with the rows of the key, to save a statement. */
export async function bareHead(
  replica: Replica,
  term: Term,
  key: string,
): Promise<Answer<Head>> {
  const page = await replica.list(term, key, "");
  if (!isOk(page)) return page;
  const found = page.ok.find(([one]) => one === key);
  return found ? { ok: found[1] } : await replica.head(term, key);
}

/** A key as its replicas have it. Its reads resolve to `null` unless the only replica, or a current one on this host, answers. */
export class UnloadedKey {
  readonly head: Head;
  readonly #context: Context;
  readonly #key: string;
  readonly #host: string | undefined;

  /** `heads` are those of a majority. */
  constructor(context: Context, key: string, heads: ReadonlyMap<string, Head>) {
    const { quorum: { copies, canSelect }, self } = context;
    const head = newestOf(copies.flatMap((host) => heads.get(host) ?? []));
    this.head = head;
    this.#context = context;
    this.#key = key;
    this.#host = copies.find((host) =>
      (canSelect || host === self) && isAt(head, heads.get(host))
    );
  }

  /** Resolves to the value of a row, which is `undefined` if there is none. */
  async read(name: string): Promise<{ readonly value: unknown } | null> {
    const names = [DATA + name];
    const rows = await this.#select({ names, maxBytes: PAGE_BYTES });
    const bytes = rows?.[0]?.[1];
    const value = bytes ? decodeExact(this.#context.codec, bytes) : undefined;
    return rows && { value };
  }

  /** Resolves to the rows that `clear` leaves: the reserved ones, and the results of calls. */
  async keptRows(): Promise<readonly Row[] | null> {
    const limits = { limit: MAX_KEPT, maxBytes: PAGE_BYTES };
    const [reserved, results] = await Promise.all(
      [DATA + RESERVED, RESULT]
        .map((from) => this.#select({ from, to: endOf(from), ...limits })),
    );
    const kept = reserved?.filter(([name]) => name !== DATA + LABELS);
    return kept && results ? [...kept, ...results] : null;
  }

  async #select(selection: Selection): Promise<readonly Row[] | null> {
    if (this.#host === undefined) return null;
    const answer = await this.#context.quorum.ask(
      this.#host,
      async (replica, term) =>
        await replica.select?.(term, this.#key, selection) ?? null,
    );
    return isOk(answer) && answer.ok.isComplete ? answer.ok.rows : null;
  }
}
