/**
 * Removes from payloads what a guest has no right to send or receive.
 */
import type { Rights } from "@devts/protocol";
import {
  type BatchVisitor,
  BatchWriter,
  DELIVERY,
  DELIVERY_ACK,
  DIRECT_EVENT,
  ERROR_REPLY,
  EVENT,
  NO_REQUEST,
  readBatch,
  REPLY,
  REQUEST,
} from "../wire/batch.ts";
import { type DeliveryId, readDelivery } from "../wire/delivery_messages.ts";
import { filterInterest } from "../wire/interest_messages.ts";
import { Pattern, tokensOf } from "../wire/names.ts";
import { OPEN, readFrameHeader, readName } from "../wire/stream_frames.ts";
import {
  PAYLOAD_EVENTS,
  PAYLOAD_GUEST,
  PAYLOAD_INTEREST,
  PAYLOAD_MEMBERSHIP,
  PAYLOAD_STREAMS,
} from "../wire/payload_kinds.ts";

/** Prefix of names that nodes use internally. No guest has a right to them. */
const INTERNAL = "devts.";
const ENDS_IN_ONE = /(?:^|\.)\*$/;
/** The tokens of each right in a list. */
const tokensOfRights = new WeakMap<
  readonly string[],
  readonly (readonly string[])[]
>();
const NOTHING = new Uint8Array(0);
const NOTHING_DROPPED = {
  dropped: 0,
  name: "",
  requests: [],
  deliveries: [],
  stream: null,
};
const encoder = new TextEncoder();

/** The permitted part of a payload, and a list of the dropped part. */
export interface Filtered {
  /** Payloads with the permitted part; the original one if nothing was dropped. */
  readonly payloads: readonly Uint8Array[];
  /** Number of dropped events or names. */
  readonly dropped: number;
  /** Name of one dropped event; empty if there was none. */
  readonly name: string;
  /** Dropped requests, whose senders wait for a reply. */
  readonly requests: readonly number[];
  /** Dropped deliveries, whose senders wait for an acknowledgement. */
  readonly deliveries: readonly DeliveryId[];
  /** The stream that the payload would have opened, or `null`. */
  readonly stream: number | null;
}

/**
 * Filters a payload that a guest sent. The membership checks its own messages. Payloads of
 * an unknown kind are dropped.
 *
 * @throws {SyntaxError} If the payload is malformed.
 */
export function filterFromGuest(
  payload: Uint8Array,
  { emit, handle }: Rights,
): Filtered {
  return payload[0] === PAYLOAD_INTEREST
    ? filterAnnounced(payload, handle)
    : filter(payload, emit);
}

/** Removes the names that a guest may not handle from its announcement. */
function filterAnnounced(
  payload: Uint8Array,
  names: readonly string[],
): Filtered {
  let dropped = 0;
  let name = "";
  const rest = filterInterest(payload, (handled) => {
    if (covers(names, handled)) return true;
    // Every node handles some internal names, so they are no violation.
    if (!handled.startsWith(INTERNAL)) {
      dropped++;
      name = handled;
    }
    return false;
  });
  return { ...NOTHING_DROPPED, payloads: [rest], dropped, name };
}

/**
 * Filters a payload that is sent to a guest.
 *
 * @throws {SyntaxError} If the payload is malformed.
 */
export function filterForGuest(
  payload: Uint8Array,
  { handle }: Rights,
): Filtered {
  return payload[0] === PAYLOAD_GUEST
    ? { ...NOTHING_DROPPED, payloads: [payload] }
    : filter(payload, handle);
}

/** Returns true if a list of rights covers a name. */
export function isAmong(names: readonly string[], name: string): boolean {
  return !name.startsWith(INTERNAL) && isCovered(names, name);
}

/** Returns true if a list of rights covers all names that a name or a pattern matches. */
function covers(names: readonly string[], handled: string): boolean {
  if (Pattern.of(handled) === null) return isAmong(names, handled);
  return !handled.startsWith(INTERNAL) && isCovered(names, handled);
}

/**
 * Explains a refusal if a right covers a name up to its next dot, but not all names that begin so.
 *
 * @returns Text to add to a message, or "".
 */
export function hintFor(names: readonly string[], name: string): string {
  const right = names.find((right) =>
    ENDS_IN_ONE.test(right) && name.startsWith(right.slice(0, -1))
  );
  return right === undefined || name.startsWith(INTERNAL)
    ? ""
    : `; its right "${right}" covers one token, "${
      right.slice(0, -1)
    }>" covers more`;
}

function isCovered(names: readonly string[], name: string): boolean {
  let rights = tokensOfRights.get(names);
  if (rights === undefined) {
    rights = names.map(tokensOf);
    tokensOfRights.set(names, rights);
  }
  const tokens = tokensOf(name);
  return rights.some((right) => isWithin(right, tokens));
}

/** Returns true if a right covers all names that a name or a pattern matches. */
function isWithin(
  right: readonly string[],
  tokens: readonly string[],
): boolean {
  for (const [i, token] of right.entries()) {
    const given = tokens[i];
    if (given === undefined) return false;
    const isLast = i === right.length - 1;
    if (isLast && token === ">") return true;
    if (given === ">") return false;
    if (token === "*" || token === given) continue;
    // "order*" covers all names that begin with "order".
    return isLast && token.endsWith("*") && given !== "*" &&
      given.startsWith(token.slice(0, -1));
  }
  return right.length === tokens.length;
}

function filter(payload: Uint8Array, names: readonly string[]): Filtered {
  const nothing = NOTHING_DROPPED;
  const all = { ...nothing, payloads: [payload] };
  const kind = payload[0];
  if (kind === PAYLOAD_MEMBERSHIP || kind === PAYLOAD_INTEREST) return all;
  if (kind === PAYLOAD_STREAMS) {
    // All other frames belong to streams that were permitted when they opened, or to none.
    if (payload[1] !== OPEN) return all;
    const name = readName(payload);
    if (isAmong(names, name)) return all;
    const { stream } = readFrameHeader(payload);
    return { ...nothing, payloads: [], dropped: 1, name, stream };
  }
  if (kind !== PAYLOAD_EVENTS) {
    return { ...nothing, payloads: [], dropped: 1 };
  }
  const forbidden = new ForbiddenEvents(payload, names);
  readBatch(payload, forbidden);
  if (forbidden.dropped === 0) return all;
  const permitted = new PermittedEvents(payload, names);
  readBatch(payload, permitted);
  const { dropped, name, requests, deliveries } = forbidden;
  const taken = { payloads: permitted.take(), dropped, name };
  return { ...nothing, ...taken, requests, deliveries };
}

/** Collects the events of a batch that are not permitted. */
class ForbiddenEvents implements BatchVisitor<string> {
  dropped = 0;
  name = "";
  readonly requests: number[] = [];
  readonly deliveries: DeliveryId[] = [];
  readonly #payload: Uint8Array;
  readonly #names: readonly string[];
  /** Position of the extras of the next entry. */
  #start = 0;
  #end = 0;

  constructor(payload: Uint8Array, names: readonly string[]) {
    this.#payload = payload;
    this.#names = names;
  }

  resolve(name: string): string {
    return name;
  }

  extras(start: number, end: number): void {
    this.#start = start;
    this.#end = end;
  }

  event(name: string, request: number): void {
    this.#end = this.#start;
    if (isAmong(this.#names, name)) return;
    this.dropped++;
    this.name = name;
    if (request !== NO_REQUEST) this.requests.push(request);
  }

  delivery(name: string, low: number): void {
    const id = readDelivery(this.#payload, this.#start, this.#end, low);
    this.#end = this.#start;
    if (isAmong(this.#names, name)) return;
    this.dropped++;
    this.name = name;
    this.deliveries.push(id);
  }

  reply(): void {
    this.#end = this.#start;
  }

  ack(): void {
    this.#end = this.#start;
  }
}

/** Packs the permitted events of a batch again. */
class PermittedEvents implements BatchVisitor<string> {
  readonly #payload: Uint8Array;
  readonly #names: readonly string[];
  readonly #writer = new BatchWriter({
    name: "bytes",
    encode: () => NOTHING,
    decode: () => NOTHING,
  }, 0);
  readonly #done: Uint8Array[] = [];
  #extras: Uint8Array | null = null;

  constructor(payload: Uint8Array, names: readonly string[]) {
    this.#payload = payload;
    this.#names = names;
  }

  /** Returns the payloads with the permitted events. */
  take(): readonly Uint8Array[] {
    if (this.#writer.count > 0) this.#done.push(this.#writer.take().payload);
    return this.#done;
  }

  resolve(name: string): string {
    return name;
  }

  extras(start: number, end: number): void {
    this.#extras = this.#payload.subarray(start, end);
  }

  event(
    name: string,
    request: number,
    alone: boolean,
    start: number,
    end: number,
  ): void {
    const event = alone ? DIRECT_EVENT : EVENT;
    const type = request === NO_REQUEST ? event : REQUEST;
    this.#addNamed(type, name, request, start, end);
  }

  delivery(name: string, id: number, start: number, end: number): void {
    this.#addNamed(DELIVERY, name, id, start, end);
  }

  reply(id: number, failed: boolean, start: number, end: number): void {
    const data = this.#data(start, end);
    this.#add(failed ? ERROR_REPLY : REPLY, null, id, data);
  }

  ack(id: number, start: number, end: number): void {
    this.#add(DELIVERY_ACK, null, id, this.#data(start, end));
  }

  #addNamed(
    type: number,
    name: string,
    id: number,
    start: number,
    end: number,
  ): void {
    const data = this.#data(start, end);
    if (!isAmong(this.#names, name)) this.#extras = null;
    else this.#add(type, encoder.encode(name), id, data);
  }

  #data(start: number, end: number): Uint8Array | null {
    return start < 0 ? null : this.#payload.subarray(start, end);
  }

  #add(
    type: number,
    name: Uint8Array | null,
    id: number,
    data: Uint8Array | null,
  ): void {
    const extras = this.#extras;
    this.#extras = null;
    const writer = this.#writer;
    if (writer.addBytes(type, name, id, data, extras)) return;
    if (writer.count > 0) {
      this.#done.push(writer.take().payload);
      if (writer.addBytes(type, name, id, data, extras)) return;
    }
    const { payload } = writer.single(type, name, id, data ?? NOTHING, extras);
    this.#done.push(payload);
  }
}
