/** A cursor is a position of the index in base64url, so it stays valid whatever changes. */
import { toBase64, unpack } from "../../wire/carried_bytes.ts";

export function cursorOf(position: string): string {
  return toBase64(new TextEncoder().encode(position))
    .replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** Returns `null` if the cursor is malformed. */
export function positionOf(cursor: string): string | null {
  try {
    const bytes = unpack(cursor.replaceAll("-", "+").replaceAll("_", "/"));
    return new TextDecoder().decode(bytes);
  } catch {
    return null;
  }
}
