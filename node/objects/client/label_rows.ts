/** Reads the committed labels of one key from its owner. No method runs. */
import { LABELS } from "../built_in/reserved_rows.ts";
import { decodeRow, type LabelRow } from "../labels/row.ts";
import { isKey } from "../owner/store/key_store.ts";
import { nodeOf } from "../placement/table.ts";
import { nullIfUnavailable, OutageError } from "../replication/quorum.ts";
import { LABEL_ROW, readName, writeName } from "../wire/object_messages.ts";
import type { KeyListsContext } from "./key_lists.ts";

/** Time in which an owner must answer, in ms. */
const TIMEOUT = 5_000;

type Context = Pick<
  KeyListsContext,
  "scope" | "exchange" | "table" | "owned" | "owners"
>;

/** Asks owners for rows of labels, and answers other nodes. */
export class LabelRows {
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
    context.exchange.on(LABEL_ROW, async (reader) => {
      const key = readName(reader);
      const own = isKey(key) ? await this.#own(key) : null;
      return own && ((to) => to.bytesOrNull(own.bytes));
    });
  }

  /** Resolves to `null` if the key has no labels. Rejects if its owner does not answer. */
  async read(key: string): Promise<LabelRow | null> {
    const { scope, table, owners } = this.#context;
    if (nodeOf(table.entryOf(key)?.owner ?? "") === scope.id) {
      const own = await this.#own(key);
      if (own) return decodeRow(own.bytes);
    } else {
      const answer = await owners.ask(
        table.partitionOf(key),
        LABEL_ROW,
        (to) => writeName(to, key),
        TIMEOUT,
      );
      if (answer) return decodeRow(answer.bytesOrNull());
    }
    throw new OutageError();
  }

  async #own(key: string): Promise<{ bytes: Uint8Array | null } | null> {
    const { owned, table } = this.#context;
    return await owned.get(table.partitionOf(key))
      ?.access(key, ({ store }) => ({ bytes: store.bytesOf(LABELS) }))
      .catch(nullIfUnavailable) ?? null;
  }
}
