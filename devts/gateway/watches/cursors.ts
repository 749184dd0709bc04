/**
 * Cursors say where a client is in the events of a key. A server issues a **ticket** for a position, and the
 * client appends the number of events that it has received since. Tickets are signed, as a user must not read
 * events from before the start of the watch.
 *
 * ```text
 * NODE.RUN.EPOCH.N.SIGNATURE.COUNT
 * ```
 */
import { Buffer } from "node:buffer";
import { hash, timingSafeEqual } from "node:crypto";

const CURSOR =
  /^([\w-]{0,400})\.([\w-]{1,36})\.(\d{1,15})\.(\d{1,15})\.([\w-]{22})\.(\d{1,15})$/;

/** A position in the journal of a node. */
export interface Place {
  readonly node: string;
  /** Names the events from one state of the journal to the next. */
  readonly run: string;
  readonly epoch: number;
  readonly n: number;
}

/** A cursor that has the right form. Only its node can check the signature. */
export interface Cursor extends Place {
  readonly text: string;
  /** The number in the ticket. `n` includes the count. */
  readonly issued: number;
  readonly signature: string;
}

/** Parses a cursor. Returns `null` for anything else: the client then gets the state. */
export function cursorOf(text: unknown): Cursor | null {
  const match = typeof text === "string" ? CURSOR.exec(text) : null;
  if (!match) return null;
  const [whole, node = "", run = "", epoch, n, signature = "", count] = match;
  return {
    text: whole,
    node: Buffer.from(node, "base64url").toString(),
    run,
    epoch: Number(epoch),
    issued: Number(n),
    n: Number(n) + Number(count),
    signature,
  };
}

/** Issues tickets, and checks its own. */
export class Signer {
  readonly #secret = crypto.randomUUID();

  ticket(user: string, key: string, place: Place): string {
    const node = Buffer.from(place.node).toString("base64url");
    return [node, place.run, place.epoch, place.n, this.#sign(user, key, place)]
      .join(".");
  }

  hasIssued(user: string, key: string, cursor: Cursor): boolean {
    const expected = this.#sign(user, key, { ...cursor, n: cursor.issued });
    return timingSafeEqual(
      Buffer.from(expected),
      Buffer.from(cursor.signature),
    );
  }

  #sign(user: string, key: string, { run, epoch, n }: Place): string {
    const text = JSON.stringify([this.#secret, user, key, run, epoch, n]);
    return hash("sha256", text, "base64url").slice(0, 22);
  }
}
