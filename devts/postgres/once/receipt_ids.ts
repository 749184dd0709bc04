/** The columns `id` and `subject` of a receipt of `once`. They are packed, as a database has millions of them. */
import { Buffer } from "node:buffer";
import type { Piece, Subject } from "@devts/node/internal";

const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/** Begins a name that is a UUID. UTF-8 has no such byte. */
const PACKED = "ff";

/** Returns the id of a receipt, as 32 hexadecimal digits. */
export function idOf(source: string, { tag, hash }: Piece): string {
  return source + tag.toString(16).padStart(8, "0") + hash;
}

/** Returns the column `subject` for a name, in hexadecimal digits. */
export function packName(name: string): string {
  if (name === "") return "";
  return UUID.test(name)
    ? PACKED + name.replaceAll("-", "")
    : Buffer.from(name).toString("hex");
}

/** Returns the subject of a stored receipt. */
export function subjectOf(id: string, packed: Uint8Array): Subject {
  const bytes = Buffer.from(packed);
  const hex = bytes.toString("hex");
  const name = hex.startsWith(PACKED)
    ? hex.replace(/^..(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-")
    : bytes.toString();
  return { name, tag: parseInt(id.slice(12, 20), 16) };
}

/** Returns the text of a PostgreSQL array whose items need no escapes. */
export function arrayOf(items: readonly string[]): string {
  return items.length === 0 ? "{}" : `{"${items.join('","')}"}`;
}
