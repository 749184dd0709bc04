/** Lets the adapters save only the difference from the snapshot that a request has read. */
import type { Json } from "./changes.ts";
import { parseForStorage } from "./json.ts";
import type { Sessions } from "./mod.ts";

/** Time after which a session expires if its middleware sets none, in ms. */
export const DEFAULT_TTL = 86_400_000;

/** A session as it was last read or saved. */
export class Snapshot {
  readonly id: string;
  /** Time without a request after which the session expires, in ms. */
  readonly ttl: number;
  readonly #json: string;
  readonly #takenAt = Date.now();

  constructor(id: string, data: object, ttl: number) {
    this.id = id;
    this.ttl = ttl;
    this.#json = JSON.stringify(data);
  }

  /** Returns a new copy of the data, as it is stored. */
  data(): Json {
    return parseForStorage(this.#json);
  }

  /**
   * Stores this snapshot: its changes since `before`, or else as a new session. If a concurrent request
   * has logged the user out, the save counts as having happened before the logout.
   *
   * @throws {Error} If the session has expired since `before`.
   */
  async save(sessions: Sessions, before: Snapshot | undefined): Promise<void> {
    const { id, ttl } = this;
    if (before?.id !== id || before.ttl <= 0) {
      return await sessions.create(id, this.data(), ttl);
    }
    const isStored = await sessions.change(id, before.data(), this.data(), ttl);
    if (isStored || ttl <= 0 || Date.now() - before.#takenAt < before.ttl) {
      return;
    }
    throw new Error(
      `Cannot save a session: it has expired, ${before.ttl} ms after it was read; create a new one, or raise its maximum age`,
    );
  }
}
