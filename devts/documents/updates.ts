/**
 * Applies Yjs updates that may be malformed. Yjs trusts its input: an update can throw halfway through,
 * or stay pending and throw when a later one completes it. So no update ever stays pending inside a
 * document, and a document in which one has thrown is discarded.
 */
import {
  AbstractType,
  applyUpdate,
  ContentAny,
  ContentDoc,
  ContentEmbed,
  ContentFormat,
  ContentJSON,
  ContentType,
  decodeUpdate,
  diffUpdate,
  Doc,
  encodeStateVector,
  findIndexSS,
  ID,
  Item,
  type Transaction,
} from "yjs";

/** Maximum nesting of shared types and of values. Yjs and editors traverse both recursively. */
export const MAX_DEPTH = 256;
/** Maximum clock of a client. Sums of clocks stay exact. */
const MAX_CLOCK = 2 ** 48;

/** The effect of an update on a document. */
export interface Applied {
  /** The part of the update that was new, or `null` if there was none. */
  readonly change: Uint8Array | null;
  /** Changes that Yjs has made in response, such as the removal of redundant formatting. */
  readonly cleanups: readonly Uint8Array[];
  /** `false` if a part was left out, because it depends on updates that the document lacks. */
  readonly isComplete: boolean;
}

/**
 * Checks what can be checked without the document. Returns the client ids whose content the update inserts.
 *
 * @throws {Error} If the update is malformed.
 */
export function checkUpdate(update: Uint8Array): number[] {
  const { structs, ds } = decodeUpdate(update);
  const ends = new Map<number, number>();
  for (const struct of structs) {
    const { client, clock } = struct.id;
    checkRange(client, clock, struct.length);
    if (clock !== (ends.get(client) ?? clock)) throw new Error("overlap");
    ends.set(client, clock + struct.length);
    if (struct instanceof Item) checkItem(struct);
  }
  for (const [client, ranges] of ds.clients) {
    for (const { clock, len } of ranges) checkRange(client, clock, len);
  }
  return [...ends.keys()];
}

function checkRange(client: number, clock: number, length: number): void {
  const isValid = Number.isSafeInteger(client) && length > 0 &&
    clock + length <= MAX_CLOCK;
  if (!isValid) throw new RangeError("invalid range");
}

function checkItem({ id, origin, rightOrigin, parent, content }: Item): void {
  for (const other of [origin, rightOrigin, parent]) {
    if (!(other instanceof ID)) continue;
    checkRange(other.client, other.clock, 1);
    // Yjs assumes that it has all items of the same client that an item refers to.
    if (other.client === id.client && other.clock >= id.clock) {
      throw new Error("reference to a later item");
    }
  }
  if (content instanceof ContentFormat) checkValue(content.value);
  else if (content instanceof ContentEmbed) checkValue(content.embed);
  else if (content instanceof ContentDoc) checkValue(content.opts);
  else if (content instanceof ContentAny || content instanceof ContentJSON) {
    checkValue(content.arr);
  }
}

/** @throws {Error} If a value is nested too deeply, or a key `__proto__` has replaced a prototype. */
export function checkValue(value: unknown, depth = 0): void {
  if (typeof value !== "object" || value === null) return;
  if (ArrayBuffer.isView(value)) return;
  const isPlain = Array.isArray(value) ||
    Object.getPrototypeOf(value) === Object.prototype;
  if (!isPlain || depth > MAX_DEPTH) throw new Error("invalid value");
  for (const inner of Object.values(value)) checkValue(inner, depth + 1);
}

/**
 * Applies as much of an update as the document has the dependencies for.
 *
 * @param check Inspects the change, before deleted items are collected.
 * @throws {Error} If the update is malformed. The document is corrupt then.
 */
export function applyAvailable(
  doc: Doc,
  update: Uint8Array,
  check?: (transaction: Transaction) => void,
): Applied {
  let change: Uint8Array | null = null;
  const cleanups: Uint8Array[] = [];
  const collect = doc.on("update", (bytes, _origin, _doc, transaction) => {
    if (transaction.local) cleanups.push(bytes);
    else change = bytes;
  });
  try {
    const isComplete = doc.transact((transaction) => {
      const isComplete = integrate(doc, update);
      check?.(transaction);
      return isComplete;
    });
    return { change, cleanups, isComplete };
  } finally {
    doc.off("update", collect);
  }
}

/** Applies an update, and drops what stays pending. Returns `true` if nothing was dropped. */
function integrate(doc: Doc, update: Uint8Array): boolean {
  applyUpdate(doc, update);
  const { store } = doc;
  const isComplete = !store.pendingStructs && !store.pendingDs;
  store.pendingStructs = store.pendingDs = null;
  return isComplete;
}

/** @throws {Error} If a transaction has linked items of different types, or nested types too deeply. */
export function checkStructure({ doc, beforeState }: Transaction): void {
  for (const [client, structs] of doc.store.clients) {
    const from = beforeState.get(client) ?? 0;
    const last = structs.at(-1);
    if (!last || last.id.clock + last.length <= from) continue;
    for (const item of structs.slice(findIndexSS(structs, from))) {
      if (!(item instanceof Item)) continue;
      const isMisplaced = [item.left, item.right].some((other) =>
        other instanceof Item &&
        (other.parent !== item.parent || other.parentSub !== item.parentSub)
      );
      if (isMisplaced) throw new Error("neighbour in another type");
      if (item.parentSub !== null && item.length > 1 && !item.deleted) {
        throw new Error("several values for one key");
      }
      if (item.content instanceof ContentType) checkNesting(item);
    }
  }
}

function checkNesting(item: Item): void {
  let depth = 0;
  for (let at: Item | null = item; at?.parent instanceof AbstractType;) {
    if (++depth > MAX_DEPTH) throw new Error("types nested too deeply");
    at = at.parent._item;
  }
}

/** A document that was built from stored updates. */
export interface Built {
  readonly doc: Doc;
  /** Updates whose dependencies are not stored yet. */
  readonly pending: readonly Uint8Array[];
  /** Number of updates that were skipped, because Yjs cannot apply them. */
  readonly skipped: number;
}

/** Builds a document from stored updates, in any order. Skips those that would make it unreadable. */
export function buildDoc(updates: readonly Uint8Array[]): Built {
  const skipped = new Set<number>();
  for (;;) {
    const doc = new Doc();
    // Each attempt takes the same steps up to the one that has thrown.
    let step = 0;
    try {
      let pending = updates;
      for (let before = -1; before !== clockSum(doc);) {
        before = clockSum(doc);
        pending = pending.flatMap((update) =>
          skipped.has(++step) || integrate(doc, update)
            ? []
            : [diffUpdate(update, encodeStateVector(doc))]
        );
      }
      return { doc, pending, skipped: skipped.size };
    } catch {
      skipped.add(step);
    }
  }
}

/** Returns a number that rises with each insertion. */
function clockSum({ store }: Doc): number {
  let sum = 0;
  for (const structs of store.clients.values()) {
    const last = structs.at(-1);
    if (last) sum += last.id.clock + last.length;
  }
  return sum;
}
