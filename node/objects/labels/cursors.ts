/** A cursor is a position of the index in base64url, so it stays valid whatever changes. */

export function cursorOf(position: string): string {
  const bytes = new TextEncoder().encode(position);
  return btoa(String.fromCharCode(...bytes)).replaceAll("+", "-").replaceAll(
    "/",
    "_",
  ).replaceAll("=", "");
}

/** Returns `null` if the cursor is malformed. */
export function positionOf(cursor: string): string | null {
  try {
    const bytes = atob(cursor.replaceAll("-", "+").replaceAll("_", "/"));
    return new TextDecoder().decode(
      Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)),
    );
  } catch {
    return null;
  }
}
