import type { Header } from "./format.ts";

/** A file that is being written. Disposing it deletes it, unless it was committed. */
export interface Sink extends AsyncDisposable {
  /** Number of bytes that were appended. */
  readonly size: number;
  /** The start of the backup that it would replace; `null` if there is none that can be read. */
  readonly replaces: Header | null;
  /** Appends bytes after those of all earlier calls. */
  append(parts: readonly Uint8Array[]): Promise<void>;
  /** Removes all bytes. A pipe cannot. */
  clear?(): Promise<void>;
  /** Makes the file durable, and gives it its name. */
  commit(): Promise<void>;
}
