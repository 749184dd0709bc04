/** The messages about events of objects, between nodes that watch keys and the owners of these keys. */
import type { Reader, Writer } from "../../wire/bytes.ts";
import { readReply, type Reply, writeReply } from "./call_messages.ts";

/** The question of a node that begins to watch a key. */
export interface WatchQuestion {
  readonly partition: number;
  readonly epoch: number;
  /** Number of the newest table that the node knows. */
  readonly table: number;
  readonly key: string;
}

/** Number of events that a run of an owner has sent to the receiver. */
export interface SentEvents {
  /** Identifies the run. */
  readonly session: number;
  readonly count: number;
}

/** The state of a key. */
export interface WatchAnswer extends SentEvents {
  /** Number of the last event before the state. */
  readonly n: number;
  readonly reply: Reply;
}

/** An event. `count` includes it. */
export interface SentEvent extends SentEvents {
  readonly key: string;
  readonly epoch: number;
  readonly n: number;
  /** The encoded data. */
  readonly data: Uint8Array;
}

/** Writes the question for the state of a key. */
export function writeWatch(
  writer: Writer,
  { partition, epoch, table, key }: WatchQuestion,
): void {
  writer.u16(partition);
  writer.u48(epoch);
  writer.u48(table);
  writer.text(key);
}

export function readWatch(reader: Reader): WatchQuestion {
  return {
    partition: reader.u16(),
    epoch: reader.u48(),
    table: reader.u48(),
    key: reader.text(),
  };
}

/** Writes the answer with the state of a key. */
export function writeWatched(writer: Writer, answer: WatchAnswer): void {
  writeSent(writer, answer);
  writer.u48(answer.n);
  writeReply(writer, answer.reply);
}

/** Reads such an answer. A result is a part of the message. */
export function readWatched(reader: Reader): WatchAnswer {
  return { ...readSent(reader), n: reader.u48(), reply: readReply(reader) };
}

/** Writes the count of events, with which their messages begin. */
export function writeSent(
  writer: Writer,
  { session, count }: SentEvents,
): void {
  writer.u48(session);
  writer.u48(count);
}

export function readSent(reader: Reader): SentEvents {
  return { session: reader.u48(), count: reader.u48() };
}

/** Writes an event. */
export function writeEvent(writer: Writer, event: SentEvent): void {
  writeSent(writer, event);
  writer.text(event.key);
  writer.u48(event.epoch);
  writer.u48(event.n);
  writer.append(event.data);
}

/** Reads an event. Its data is a view of the message. */
export function readEvent(reader: Reader): SentEvent {
  return {
    ...readSent(reader),
    key: reader.text(),
    epoch: reader.u48(),
    n: reader.u48(),
    data: reader.rest(),
  };
}
