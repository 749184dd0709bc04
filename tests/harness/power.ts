/**
 * A folder whose power can fail. `power.c` records what processes write and sync in it, and this module computes what a
 * power failure at any moment leaves. It needs Linux and a C compiler, but no privileges.
 *
 * The content of a file is durable after its sync, and its name after a sync of the folder. As on Linux, a sync that
 * fails leaves the pages readable, but never writes them. SQLite never syncs its index, the `-shm` file, so a failure
 * leaves any earlier state of that.
 */
import { Buffer } from "node:buffer";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { thisMachine } from "../../tools/runner/skips.ts";

const PAGE = 4_096;
const SECTOR = 512;
const SOURCE = new URL("power.c", import.meta.url).pathname;

/** `true` if this machine cannot simulate power failures. */
export const HAS_NO_POWER_CUTS: boolean = Deno.build.os !== "linux" ||
  thisMachine().missing.includes("gcc");

/** A power failure. */
export interface Cut {
  /** A value of `now`; by default, the present one. */
  readonly at?: number;
  /** Decides on each sector, length and name that was not synced. By default, none survives. */
  readonly survives?: () => boolean;
  /** `false` for a disk that ignores syncs: a control that must lose data. */
  readonly syncs?: boolean;
  /** Which state of `writeBack` an index has: from 0 for the first one, to below 1 for the last one before the failure. */
  readonly index?: number;
}

class File {
  /** The pages that programs see, those on the disk, and the numbers of those that the next sync writes. */
  readonly #pages: (Buffer | undefined)[] = [];
  readonly #stored: (Buffer | undefined)[] = [];
  readonly #dirty = new Set<number>();
  #size = 0;
  #storedSize = 0;

  write(at: number, bytes: Buffer): void {
    for (let done = 0; done < bytes.length;) {
      const n = Math.floor((at + done) / PAGE);
      this.#dirty.add(n);
      const page = this.#pages[n] ??= Buffer.alloc(PAGE);
      done += bytes.copy(page, (at + done) % PAGE, done);
    }
    this.#size = Math.max(this.#size, at + bytes.length);
  }

  truncate(size: number): void {
    if (size < this.#size) this.write(size, Buffer.alloc(this.#size - size));
    this.#pages.length = Math.ceil(size / PAGE);
    this.#size = size;
  }

  sync(isOk: boolean): void {
    for (const n of isOk ? this.#dirty : []) {
      const page = this.#pages[n];
      this.#stored[n] = page && Buffer.from(page);
    }
    this.#storedSize = this.#size;
    this.#dirty.clear();
  }

  after(survives: () => boolean): Buffer {
    const bytes = Buffer.alloc(survives() ? this.#size : this.#storedSize);
    for (let at = 0; at < bytes.length; at += SECTOR) {
      const n = Math.floor(at / PAGE);
      const cached = this.#dirty.has(n) && survives() && this.#pages[n];
      (cached || this.#stored[n])?.copy(
        bytes,
        at,
        at % PAGE,
        at % PAGE + SECTOR,
      );
    }
    return bytes;
  }
}

let library: Buffer | undefined;

/** An empty folder, for files without subfolders. */
export class PowerDisk {
  readonly #root = Deno.realPathSync(Deno.makeTempDirSync());
  readonly #trace = `${this.#root}/trace`;
  readonly #indexes = new Map<string, { at: number; bytes: Buffer }[]>();
  readonly folder = `${this.#root}/disk`;
  /** The variables for each process that writes to the folder. */
  readonly env = {
    LD_PRELOAD: `${this.#root}/power.so`,
    POWER_DIR: this.folder,
    POWER_TRACE: this.#trace,
  };

  constructor() {
    fs.mkdirSync(this.folder);
    fs.writeFileSync(this.#trace, "");
    const path = this.env.LD_PRELOAD;
    if (library) fs.writeFileSync(path, library);
    else {
      const flags = ["-shared", "-fPIC", "-U_FORTIFY_SOURCE"];
      execFileSync("cc", [...flags, "-o", path, SOURCE, "-ldl"]);
      library = fs.readFileSync(path);
    }
  }

  /** The present moment: the length of the file `POWER_TRACE`. */
  get now(): number {
    return fs.statSync(this.#trace).size;
  }

  /** Records the present state of SQLite's indexes, as the trace lacks writes to mapped memory. */
  writeBack(): void {
    for (const name of fs.readdirSync(this.folder)) {
      const bytes = name.endsWith("-shm") &&
        readIfThere(`${this.folder}/${name}`);
      if (bytes) {
        this.#indexes.getOrInsert(name, []).push({ at: this.now, bytes });
      }
    }
  }

  /** Lets a share of some calls fail with EIO. */
  fail(call: "read" | "write" | "sync", percent: number): void {
    fs.writeFileSync(`${this.folder}.eio-${call}`, `${percent}`);
  }

  /** Returns a folder with what a power failure leaves. The next call replaces it. */
  cut(cut: Cut = {}): string {
    const to = `${this.#root}/cut`;
    fs.rmSync(to, { recursive: true, force: true });
    fs.mkdirSync(to);
    const { at = Infinity, index = 0 } = cut;
    for (const [name, bytes] of this.#after(cut)) {
      const states = this.#indexes.get(name)?.filter((one) => one.at <= at);
      const state = states?.[Math.floor(index * states.length)];
      fs.writeFileSync(`${to}/${name}`, state?.bytes ?? bytes);
    }
    return to;
  }

  /** Returns the files with writes that the trace lacks, except SQLite's indexes, which it maps into memory. */
  unseen(): string[] {
    const files = this.#after({ survives: () => true });
    return fs.readdirSync(this.folder).filter((name) =>
      !name.endsWith("-shm") &&
      !files.get(name)?.equals(fs.readFileSync(`${this.folder}/${name}`))
    );
  }

  [Symbol.dispose](): void {
    fs.rmSync(this.#root, { recursive: true });
  }

  #after(
    { at = Infinity, survives = () => false, syncs = true }: Cut,
  ): Map<string, Buffer> {
    const files = new Map<string, File | null>();
    /** Changes of names reach the disk in their order. */
    const changes: [string, File | null][] = [];
    let durable = 0;
    const trace = fs.readFileSync(this.#trace).subarray(0, at);
    let end: number;
    for (let start = 0; start + 16 <= trace.length; start = end) {
      const data = start + 16 + trace.readUInt16LE(start + 2);
      end = data + trace.readUInt32LE(start + 4);
      if (end > trace.length) break;
      const kind = trace.toString("latin1", start, start + 1);
      const number = Number(trace.readBigInt64LE(start + 8));
      const name = trace.toString("utf8", start + 16, data).slice(1);
      const file = files.get(name);
      if (!"cuwtsf".includes(kind)) {
        throw new Error("A kill has torn the trace");
      }
      if (kind === "u" || kind === "c" && !file) {
        const next = kind === "c" ? new File() : null;
        files.set(name, next);
        changes.push([name, next]);
      } else if (kind === "w") file?.write(number, trace.subarray(data, end));
      else if (kind === "t") file?.truncate(number);
      else if (kind === "s" && syncs && name === "") durable = changes.length;
      else if (kind !== "c" && syncs) file?.sync(kind === "s");
    }
    while (durable < changes.length && survives()) durable++;
    return new Map(
      [...new Map(changes.slice(0, durable))].flatMap(([name, file]) =>
        file ? [[name, file.after(survives)]] : []
      ),
    );
  }
}

/** Returns `null` for a file that SQLite has just deleted. */
function readIfThere(path: string): Buffer | null {
  try {
    return fs.readFileSync(path);
  } catch {
    return null;
  }
}
