/** The ordering key in the options of a row. They are `jsonb`, which refuses U+0000, but not its escape sequence as text. */
import type { OutboxRow } from "@devts/node/internal";

/** Returns the options that hold a key. The SQL view reads only `key`. */
export function keyOptions(key: string): { key: string; quotedKey?: string } {
  if (!key.includes("\0")) return { key };
  return {
    key: key.replaceAll("\0", "\uFFFD"),
    quotedKey: JSON.stringify(key),
  };
}

/** Returns the key in the options of a row, unchecked. */
export function keyIn({ key, quotedKey }: OutboxRow["options"]): unknown {
  return typeof quotedKey === "string" ? JSON.parse(quotedKey) : key;
}
