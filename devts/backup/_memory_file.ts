/** A file that takes no real time, for tests in virtual time. */
import { Buffer } from "node:buffer";
import type { Files } from "./files.ts";
import type { Source } from "./format.ts";
import type { Sink } from "./sink.ts";

/** A single file under any name. */
export class MemoryFile implements Files {
  bytes: Uint8Array;
  /** Without it, a backup cannot start again, as with a pipe. */
  canClear = false;

  constructor(bytes: Uint8Array = new Uint8Array(0)) {
    this.bytes = bytes;
  }

  open(): Promise<Source & AsyncDisposable> {
    const { bytes } = this;
    return Promise.resolve({
      size: bytes.length,
      read: (at, length) => Promise.resolve(bytes.slice(at, at + length)),
      [Symbol.asyncDispose]: () => Promise.resolve(),
    });
  }

  create(): Promise<Sink> {
    const all: Uint8Array[] = [];
    return Promise.resolve({
      replaces: null,
      get size() {
        return all.reduce((sum, { length }) => sum + length, 0);
      },
      append: (parts) => Promise.resolve(void all.push(...parts)),
      ...this.canClear && { clear: () => Promise.resolve(void all.splice(0)) },
      commit: () =>
        Promise.resolve(void (this.bytes = new Uint8Array(Buffer.concat(all)))),
      [Symbol.asyncDispose]: () => Promise.resolve(),
    });
  }
}
