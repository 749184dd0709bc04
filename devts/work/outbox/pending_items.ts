/** How a backup saves the rows of `item_outbox.ts`, and how a restore puts them into the outbox of their object. */
import type { Scope } from "@devts/node";
import { propertiesOf } from "@devts/node/internal";
import type { KeyStore, PendingData } from "@devts/node/objects/internal";
import { itemsOf } from "../attempts/published.ts";
import type { ItemOutbox, ItemRow } from "./item_outbox.ts";

type Numbered<T> = readonly [n: number, key: string, item: T];

/** The options of {@linkcode withItems}. */
export interface PendingItems {
  readonly codec: Scope["codec"];
  outbox(): Pick<ItemOutbox, "pages"> | null;
  keyOf(row: ItemRow): string;
  /** Returns false if a restored key has the items of a row already. */
  admit?(store: KeyStore, row: ItemRow): boolean;
}

/** Adds those rows to the pending data of a feature. */
export function withItems<T>(
  own: PendingData<T>,
  { codec, outbox, keyOf, admit }: PendingItems,
): PendingData<T | ItemRow> {
  const isOwn = (item: T | ItemRow): item is T => !isItemRow(item);
  return {
    ...own,
    async *read(snapshot) {
      async function* rows(): AsyncGenerator<readonly Numbered<ItemRow>[]> {
        for await (const page of outbox()?.pages(snapshot) ?? []) {
          yield page.map(([n, row]) => [n, keyOf(row), row]);
        }
      }
      yield* merged<T | ItemRow>(own.read(snapshot), rows());
    },
    needs: (item) => isOwn(item) ? own.needs?.(item) : undefined,
    add(store, all, post) {
      for (const row of all.filter(isItemRow)) {
        if (admit?.(store, row) ?? true) post(itemsOf(codec, row.published));
      }
      return own.add(store, all.filter(isOwn), post);
    },
  };
}

function isItemRow(item: unknown): item is ItemRow {
  return "published" in propertiesOf(item);
}

/** Merges pages with rising numbers. A restore notes its progress by them. */
async function* merged<T>(
  first: AsyncIterable<readonly Numbered<T>[]>,
  second: AsyncIterator<readonly Numbered<T>[]>,
): AsyncGenerator<readonly Numbered<T>[]> {
  let next = await second.next();
  for await (let page of first) {
    // Yields all up to the end of whichever page ends first.
    while (page.length > 0) {
      const other = next.done ? [] : next.value;
      const [own = 0] = page.at(-1) ?? [];
      const end = next.done ? own : Math.min(own, other.at(-1)?.[0] ?? 0);
      yield [...page, ...other].filter(([n]) => n <= end)
        .sort(([a], [b]) => a - b);
      page = page.filter(([n]) => n > end);
      const rest = other.filter(([n]) => n > end);
      next = rest.length > 0 ? { value: rest } : await second.next();
    }
  }
  for (; !next.done; next = await second.next()) yield next.value;
}
