import { KeyMap } from "../store/key_map.ts";
import { RUN_ID_LENGTH } from "./log_ids.ts";

/** Maximum length of the text of a request in the id of an entry. */
const MAX_LENGTH = 900;

/**
 * The requests for which a log has entries. The id of such an entry ends with the text of the
 * request, so each node that has the entry recognizes the request when it is repeated.
 */
export class RequestIds {
  /** The id of the entry for each request. */
  readonly #entries = new KeyMap<string>();

  /**
   * Returns the end of an id for a request.
   *
   * @throws {RangeError} If it is empty or too long.
   */
  static textOf(request: string): string {
    const text = encodeURIComponent(request);
    if (text !== "" && text.length <= MAX_LENGTH) return text;
    throw new RangeError(
      `its id takes ${text.length} bytes, not 1 to ${MAX_LENGTH}`,
    );
  }

  /** Returns the id of the entry for a request, by the text of the request. */
  get(text: string): string | undefined {
    return this.#entries.get(text);
  }

  /**
   * Adds an entry. If there is one for the same request, returns the id of the later one: it is to
   * be removed.
   */
  add(id: string): string | null {
    if (id.length === RUN_ID_LENGTH) return null;
    const text = id.slice(RUN_ID_LENGTH);
    const known = this.#entries.get(text);
    if (known === id) return null;
    if (known === undefined || id < known) this.#entries.set(text, id);
    if (known === undefined) return null;
    return id < known ? known : id;
  }

  /** Forgets an entry that was removed. */
  delete(id: string): void {
    if (id.length === RUN_ID_LENGTH) return;
    const text = id.slice(RUN_ID_LENGTH);
    if (this.#entries.get(text) === id) this.#entries.delete(text);
  }
}
