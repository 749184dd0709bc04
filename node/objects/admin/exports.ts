/** The large keys that tools are reading from this node, piece by piece. */
import type { Clock } from "@devts/routing";
import { MovedError } from "../replication/quorum.ts";
import type { KeyPiece } from "./pieces.ts";

/** Maximum number of open exports. A further one displaces a finished one, or is refused, and its tool retries. */
const MAX_OPEN = 64;
/** Time without a request after which an export is dropped, in ms. */
const IDLE = 60_000;

/** A piece, and the number that tells its export from all others of this node. */
export interface ExportedPiece {
  readonly piece: KeyPiece;
  readonly serial: number;
}

interface Export {
  readonly serial: number;
  readonly pieces: AsyncGenerator<KeyPiece, void>;
  /** The last piece that was asked for. A retry gets it again. */
  number: number;
  piece: Promise<KeyPiece>;
  isFinished: boolean;
  cancel(): void;
}

/** The open exports of a node. */
export class Exports {
  readonly #clock: Clock;
  readonly #open = new Map<string, Export>();
  #serial = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Begins an export in place of any with this id. Resolves to its first piece. */
  begin(id: string, pieces: Export["pieces"]): Promise<ExportedPiece> {
    this.end(id);
    for (const [other, { isFinished }] of this.#open) {
      if (isFinished && this.#open.size >= MAX_OPEN) this.end(other);
    }
    if (this.#open.size >= MAX_OPEN) return Promise.reject(new MovedError());
    const piece = nextOf(pieces);
    const serial = ++this.#serial;
    const one = {
      serial,
      pieces,
      number: 0,
      piece,
      isFinished: false,
      cancel: () => {},
    };
    this.#open.set(id, one);
    return this.#answer(id, one);
  }

  /** Resolves to a later piece; `null` if the export has to begin again. */
  next(id: string, number: number): Promise<ExportedPiece> | null {
    const one = this.#open.get(id);
    if (!one || number === 0) return null;
    if (number === one.number + 1) {
      one.number = number;
      one.piece = nextOf(one.pieces);
    }
    return number === one.number ? this.#answer(id, one) : null;
  }

  /** Drops an export. */
  end(id: string): void {
    const one = this.#open.get(id);
    this.#open.delete(id);
    one?.cancel();
    one?.pieces.return();
  }

  /** Drops all exports. */
  close(): void {
    for (const id of this.#open.keys()) this.end(id);
  }

  async #answer(id: string, one: Export): Promise<ExportedPiece> {
    one.cancel();
    const isOpen = (): boolean => this.#open.get(id) === one;
    try {
      const piece = await one.piece;
      one.cancel();
      if (isOpen()) one.cancel = this.#clock.after(IDLE, () => this.end(id));
      one.isFinished = piece.isLast;
      return { piece, serial: one.serial };
    } catch (error) {
      if (isOpen()) this.end(id);
      throw error;
    }
  }
}

async function nextOf(pieces: Export["pieces"]): Promise<KeyPiece> {
  const { value } = await pieces.next();
  if (!value) throw new MovedError();
  return value;
}
