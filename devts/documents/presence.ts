/**
 * The presence of a document's clients, in the awareness format of `y-protocols`. Its class `Awareness`
 * has no limits and uses the timers of the runtime, so the server keeps this table instead.
 */
import { createDecoder, readVarString, readVarUint } from "lib0/decoding";
import { encode, writeVarString, writeVarUint } from "lib0/encoding";
import { checkValue } from "./updates.ts";

/** Maximum number of Yjs clients of one socket. A browser tab also relays those of other tabs. */
export const MAX_PER_SOCKET = 32;
/** Maximum length of the states of one socket, in characters. */
export const MAX_SOCKET_LENGTH = 65_536;
/** Maximum number of Yjs clients of a document, including those that have just left. */
const MAX_ENTRIES = 10_000;
/** Maximum length of all states of a document, in characters. */
const MAX_LENGTH = 8 * 1_024 ** 2;
/** Maximum increase of a clock. A client could otherwise exhaust the clock of another. */
const MAX_CLOCK_STEP = 2 ** 32;
/** Time after which an entry expires unless it is renewed, in ms. Clients renew theirs every 15 s. */
const TTL = 30_000;

/** The presence of one Yjs client. */
export interface PresenceState {
  readonly id: number;
  readonly clock: number;
  /** The state as JSON, or `null` if the client has left. */
  readonly json: string | null;
}

interface Entry extends PresenceState {
  /** The socket that has announced it, or `null` for another server. */
  readonly source: object | null;
  readonly expires: number;
}

/** @throws {Error} If the update is malformed, or has more entries than a document can have. */
export function decodePresence(update: Uint8Array): PresenceState[] {
  const decoder = createDecoder(update);
  const length = readVarUint(decoder);
  if (length > MAX_ENTRIES) throw new RangeError("too many clients");
  return Array.from({ length }, () => {
    const [id, clock] = [readVarUint(decoder), readVarUint(decoder)];
    const json = readVarString(decoder);
    return { id, clock, json: json === "null" ? null : json };
  });
}

/** Encodes states as an awareness update. */
export function encodePresence(states: readonly PresenceState[]): Uint8Array {
  return encode((encoder) => {
    writeVarUint(encoder, states.length);
    for (const { id, clock, json } of states) {
      writeVarUint(encoder, id);
      writeVarUint(encoder, clock);
      writeVarString(encoder, json ?? "null");
    }
  });
}

/** The presence of all clients of one document. */
export class Presence {
  readonly #entries = new Map<number, Entry>();
  /** The entries of each socket. They count until they expire, also if the client has left. */
  readonly #bySource = new WeakMap<object, Set<Entry>>();
  readonly #onDrop: () => void;
  #length = 0;

  /** @param onDrop Is called for each state that is invalid or exceeds a limit. */
  constructor(onDrop: () => void) {
    this.#onDrop = onDrop;
  }

  /** The states of all clients that are present. */
  get all(): PresenceState[] {
    return [...this.#entries.values()].filter(({ json }) => json !== null);
  }

  /** The states of the clients of this server. */
  get local(): PresenceState[] {
    return [...this.#entries.values()]
      .filter(({ json, source }) => json !== null && source !== null);
  }

  /** Applies states from a socket or from another server. Returns those that were new. */
  apply(
    states: readonly PresenceState[],
    source: object | null,
    now: number,
  ): PresenceState[] {
    return states.filter((state) => {
      const old = this.#entries.get(state.id);
      if (!isNewer(state, old)) return false;
      const isAccepted = this.#fits(state, old, source) && isValid(state, old);
      if (isAccepted) this.#set(state, source, now);
      else this.#onDrop();
      return isAccepted;
    });
  }

  /** Removes the clients of a socket that has closed. Returns the changes. */
  leave(source: object, now: number): PresenceState[] {
    const gone = [...this.#bySource.get(source) ?? []]
      .map(({ id, clock }) => ({ id, clock, json: null }));
    return this.apply(gone, null, now);
  }

  /** Deletes the entries that were not renewed. Clients do the same on their own. */
  expire(now: number): void {
    for (const entry of this.#entries.values()) {
      if (entry.expires <= now) this.#delete(entry);
    }
  }

  #fits(
    { json }: PresenceState,
    old: Entry | undefined,
    source: object | null,
  ): boolean {
    if (json === null) return true;
    if (!old && this.#entries.size >= MAX_ENTRIES) return false;
    const growth = json.length - (old?.json?.length ?? 0);
    if (this.#length + growth > MAX_LENGTH) return false;
    const others = [...source && this.#bySource.get(source) || []]
      .filter((entry) => entry !== old);
    const length = others
      .reduce((sum, entry) => sum + (entry.json?.length ?? 0), json.length);
    return others.length < MAX_PER_SOCKET && length <= MAX_SOCKET_LENGTH;
  }

  #set(
    { id, clock, json }: PresenceState,
    sender: object | null,
    now: number,
  ): void {
    const old = this.#entries.get(id);
    if (old) this.#delete(old);
    // Every client reports the departure of others, which must not use up its own quota.
    const source = json === null ? old?.source ?? null : sender;
    const entry = { id, clock, json, source, expires: now + TTL };
    this.#entries.set(id, entry);
    this.#length += json?.length ?? 0;
    if (!source) return;
    this.#bySource.getOrInsertComputed(source, () => new Set()).add(entry);
  }

  #delete(entry: Entry): void {
    this.#entries.delete(entry.id);
    this.#length -= entry.json?.length ?? 0;
    if (entry.source) this.#bySource.get(entry.source)?.delete(entry);
  }
}

function isNewer({ clock, json }: PresenceState, old?: Entry): boolean {
  if (json !== null) return clock > (old?.clock ?? 0);
  return old !== undefined && old.json !== null && clock >= old.clock;
}

/** Returns `true` if other clients can parse a state, and its client can replace it. */
function isValid({ id, clock, json }: PresenceState, old?: Entry): boolean {
  if (!Number.isSafeInteger(id) || !Number.isSafeInteger(clock)) return false;
  if (clock - (old?.clock ?? 0) > MAX_CLOCK_STEP) return false;
  try {
    const state: unknown = JSON.parse(json ?? "{}");
    checkValue(state);
    return typeof state === "object" && state !== null;
  } catch {
    return false;
  }
}
