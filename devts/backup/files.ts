/** Reads and writes the files of backups. */
import { fsync, rmSync } from "node:fs";
import {
  type FileHandle,
  open,
  readlink,
  realpath,
  rename,
  rm,
  stat,
} from "node:fs/promises";
import { dirname, resolve } from "node:path";
import process from "node:process";
import { propertiesOf, syncFile } from "@devts/node/internal";
import { BackupParser, type Header, MAGIC, type Source } from "./format.ts";
import { copyOfPipe, pipeTo } from "./pipes.ts";
import type { Sink } from "./sink.ts";

/** The storage of backups. A signal ends the wait for the other end of a pipe. */
export interface Files {
  open(path: string, signal?: AbortSignal): Promise<Source & AsyncDisposable>;
  create(path: string, signal?: AbortSignal): Promise<Sink>;
}

/** The file system. */
export const DISK: Files = {
  open: async (path, signal) =>
    sourceOf(await copyOfPipe(path, signal) ?? await openFile(path)),
  create: async (path, signal) =>
    await pipeTo(path, signal) ?? await AtomicFile.create(path),
};

async function openFile(path: string): Promise<FileHandle> {
  if (!(await stat(path)).isFile()) throw new Error("it is not a regular file");
  return await open(path, "r");
}

async function sourceOf(handle: FileHandle): Promise<Source & AsyncDisposable> {
  const { size } = await handle.stat();
  return {
    size,
    async read(position, length) {
      const bytes = new Uint8Array(length);
      let at = 0;
      while (at < length) {
        const { bytesRead } = await handle.read(
          bytes,
          at,
          length - at,
          position + at,
        );
        if (bytesRead === 0) break;
        at += bytesRead;
      }
      return bytes.subarray(0, at);
    },
    [Symbol.asyncDispose]: () => handle.close(),
  };
}

/** A file that only its owner can read, and that appears under its name once it is complete and durable. */
class AtomicFile implements Sink {
  size = 0;
  readonly replaces: Header | null;
  readonly #path: string;
  readonly #partial: string;
  readonly #handle: FileHandle;
  #writing: Promise<void> = Promise.resolve();
  readonly #onExit = (): void => rmSync(this.#partial, { force: true });

  private constructor(
    path: string,
    partial: string,
    handle: FileHandle,
    replaces: Header | null,
  ) {
    this.replaces = replaces;
    this.#path = path;
    this.#partial = partial;
    this.#handle = handle;
    // Ctrl-C exits without unwinding.
    process.on("exit", this.#onExit);
  }

  /** Creates the file. Rejects if it would replace anything but a backup or an empty file. */
  static async create(given: string): Promise<AtomicFile> {
    const path = await targetOf(given);
    const exists = await stat(path).catch(nullIfMissing) !== null;
    const replaces = exists ? await replacedAt(path) : null;
    const partial = `${path}.${crypto.randomUUID().slice(0, 8)}.partial`;
    return new AtomicFile(
      path,
      partial,
      await open(partial, "wx", 0o600),
      replaces,
    );
  }

  append(parts: readonly Uint8Array[]): Promise<void> {
    let position = this.size;
    for (const { length } of parts) this.size += length;
    return this.#writing = this.#writing.then(async () => {
      for (const bytes of parts) {
        for (let at = 0; at < bytes.length;) {
          at += (await this.#handle.write(
            bytes,
            at,
            bytes.length - at,
            position + at,
          ))
            .bytesWritten;
        }
        position += bytes.length;
      }
    });
  }

  clear(): Promise<void> {
    this.size = 0;
    return this.#writing = this.#writing.then(() => this.#handle.truncate(0));
  }

  async commit(): Promise<void> {
    await this.#writing;
    await syncFile(this.#handle, fsync);
    await this.#handle.close();
    await rename(this.#partial, this.#path);
    // Not all systems can open a directory.
    const folder = await open(dirname(this.#path), "r").catch(() => null);
    if (folder) await syncFile(folder, fsync).catch(() => {});
    await folder?.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    process.off("exit", this.#onExit);
    await this.#writing.catch(() => {});
    await this.#handle.close().catch(() => {});
    await rm(this.#partial, { force: true });
  }
}

/** Follows symbolic links, also to a file that does not exist yet, so that no link is replaced. */
async function targetOf(path: string): Promise<string> {
  const existing = await realpath(path).catch(nullIfMissing);
  if (existing !== null) return existing;
  const folder = await realpath(dirname(path)).catch(nullIfMissing);
  if (folder === null || /[/\\]$/.test(path)) {
    throw new Error("its folder does not exist");
  }
  const link = await readlink(path).catch(nullIfMissing);
  return link === null ? path : await targetOf(resolve(folder, link));
}

/** Returns the start of the backup in a file. Rejects if the file has other data. */
async function replacedAt(path: string): Promise<Header | null> {
  await using source = await sourceOf(await openFile(path));
  const start = await source.read(0, MAGIC.length);
  if (start.some((byte, at) => byte !== MAGIC[at])) {
    throw new Error("it exists, and is no backup. Choose another name");
  }
  return await new BackupParser(source).header().catch(() => null);
}

/** @throws Other errors, such as a missing permission. */
function nullIfMissing(error: unknown): null {
  if (propertiesOf(error).code === "ENOENT") return null;
  throw error;
}
