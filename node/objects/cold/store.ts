import type { RowChanges } from "../wire/replica.ts";

/** The store of a key, as its cold rows use it. `KeyStore` explains the methods. */
export interface ColdStore {
  readonly changes: RowChanges;
  has(name: string): boolean;
  inMemory(): IteratorObject<string>;
  cache(name: string, bytes: Uint8Array | null): void;
  set(name: string, value: unknown): void;
  setBytes(name: string, bytes: Uint8Array): void;
  delete(name: string): boolean;
  deleteUnread(name: string, length: number): void;
  measure(): void;
}
