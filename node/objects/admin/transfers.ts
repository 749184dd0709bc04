/** The tasks that an owner is receiving, and the results that it is sending, chunk by chunk. */
import type { Clock } from "@devts/routing";
import { MAX_ENTRIES } from "./entries.ts";
import { joinChunks } from "./messages.ts";

/** Maximum number of open transfers. A further one is refused, and its sender retries. */
const MAX_OPEN = 64;
/** Time without a chunk after which a transfer is dropped, in ms. */
const IDLE = 20_000;

interface Transfer {
  readonly chunks: Uint8Array[];
  readonly length: number;
  readonly cancel: () => void;
}

/** The open transfers of a node. */
export class Transfers {
  readonly #clock: Clock;
  readonly #open = new Map<string, Transfer>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Stores a chunk. Returns false if earlier ones are missing, or if there is no room. */
  add(id: string, offset: number, chunk: Uint8Array): boolean {
    const { chunks = [], length = 0 } = this.#remove(id) ?? {};
    const end = length + chunk.length;
    if (offset !== length || end > MAX_ENTRIES || this.#open.size >= MAX_OPEN) {
      return false;
    }
    chunks.push(chunk);
    const cancel = this.#clock.after(IDLE, () => this.#open.delete(id));
    this.#open.set(id, { chunks, length: end, cancel });
    return true;
  }

  /** Ends a transfer, and returns all its bytes; `null` if it is unknown. */
  take(id: string): Uint8Array | null {
    const chunks = this.#remove(id)?.chunks;
    if (!chunks) return null;
    return chunks.length === 1 ? chunks[0] ?? null : joinChunks(chunks);
  }

  /** Drops all transfers. */
  close(): void {
    for (const id of this.#open.keys()) this.#remove(id);
  }

  #remove(id: string): Transfer | undefined {
    const transfer = this.#open.get(id);
    transfer?.cancel();
    this.#open.delete(id);
    return transfer;
  }
}
