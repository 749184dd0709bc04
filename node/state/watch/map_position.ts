/**
 * The position of a watcher in the changes of a map. It lists how many writes of each run the
 * watcher knows. So it has the same meaning on all nodes, and after restarts.
 */
import { Reader, Writer } from "../../wire/bytes.ts";
import type { Entries } from "../store/entries.ts";
import { KnownWrites } from "../store/known_writes.ts";
import {
  EMPTY,
  type Head,
  readHead,
  writeHead,
} from "../wire/state_messages.ts";
import {
  covers,
  parseReplicaId,
  replicaId,
  type Replicas,
} from "../store/replicas.ts";
import { toBase64, unpack } from "../../wire/carried_bytes.ts";

/** The writes that are merged, in the format of messages. */
export interface Position extends Pick<Head, "spans" | "retired"> {
  /** Later writes that the watcher may have seen. If they get lost, no change corrects its copy. */
  readonly seen?: Head["spans"];
}

/** Returns the position after everything that is merged. */
export function positionOf(replicas: Replicas): Position {
  const spans = Array.from(
    replicas.versionVector(),
    ([id, to]) => ({ id, from: 0, to }),
  );
  return { spans, retired: replicas.retiredList };
}

/** Returns the same position for a watcher that may have seen the writes up to a later one. */
export function withSeen(position: Position, later: Position): Position {
  const known = KnownWrites.of(position);
  const seen = later.spans.filter((span) => span.to > known.seqOf(span));
  return { ...position, seen };
}

/** Encodes a position as text. */
export function toCursor(position: Position): string {
  const writer = new Writer(256);
  writeHead(writer, { ...EMPTY, ...position });
  if (position.seen?.length) {
    writeHead(writer, { ...EMPTY, spans: position.seen });
  }
  return toBase64(writer.view());
}

/** Reads a position; `null` if the text is none, or of another version. */
export function fromCursor(cursor: string): Position | null {
  try {
    const reader = new Reader(unpack(cursor));
    const head = readHead(reader);
    return reader.done ? head : { ...head, seen: readHead(reader).spans };
  } catch {
    return null;
  }
}

/** Returns true if a position includes writes that are not merged here. */
export function isAhead(
  { spans, retired, seen = [] }: Position,
  replicas: Replicas,
): boolean {
  const isMissing = (id: string, seq: number): boolean => {
    if (seq <= (replicas.get(id)?.contiguousSeq ?? 0)) return false;
    const run = parseReplicaId(id);
    return !run || !covers(replicas.retired.get(run.node), run, seq);
  };
  return [...spans, ...seen].some(({ id, to }) => isMissing(id, to)) ||
    retired.some(([node, { incarnation, seq }]) =>
      isMissing(replicaId(node, incarnation), seq)
    );
}

/**
 * Returns the slots of the entries and tombstones that changed after a position, in the order
 * of their times. Returns `null` if deletions after it may be forgotten.
 */
export function changesSince(
  position: Position,
  entries: Entries,
): number[] | null {
  const { replicas } = entries;
  const known = KnownWrites.of(position);
  for (const [node, { incarnation, seq }] of replicas.retired) {
    const id = replicaId(node, incarnation);
    const isKnown = covers(known.retiredOf(node), { incarnation }, seq) ||
      known.seqOf({ id }) >= seq;
    if (!isKnown) return null;
  }
  const slots: number[] = [];
  for (const replica of replicas) {
    const { compactedSeq, contiguousSeq, log } = replica;
    if (!known.includes(replica, compactedSeq)) return null;
    if (known.includes(replica, contiguousSeq)) continue;
    for (let i = log.after(known.endOf(replica)); i < log.length; i++) {
      const seq = log.number(i);
      if (seq > contiguousSeq) break;
      const slot = log.slot(i);
      if (entries.isLast(replica, seq, slot)) slots.push(slot);
    }
  }
  return slots.sort((a, b) =>
    entries.timeAt(a) - entries.timeAt(b) ||
    entries.counterAt(a) - entries.counterAt(b)
  );
}

/** Returns the slots of early writes: those that arrived before others of the same run. */
export function earlySlots({ replicas }: Entries): number[] {
  const slots: number[] = [];
  for (const { contiguousSeq, log, maxSeq } of replicas) {
    if (maxSeq <= contiguousSeq) continue;
    for (let i = log.after(contiguousSeq); i < log.length; i++) {
      slots.push(log.slot(i));
    }
  }
  return slots;
}
