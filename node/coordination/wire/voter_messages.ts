/** The messages between voters, and between other nodes and voters. */
import { malformed, Reader, Writer } from "../../wire/bytes.ts";
import { readTable, type TableContents, writeTable } from "./register_table.ts";
import type { ChangeResult } from "../registers.ts";
import type { Change, NoResult } from "../table.ts";

/** A voter with the disk that it had when it became one. */
export interface Member {
  /** The id of the node. */
  readonly id: string;
  /** A random string that identifies the contents of its disk. */
  readonly uid: string;
}

/** The voters of a cluster. */
export interface Configuration {
  /** Number of the configuration; each change adds 1. */
  readonly n: number;
  /** Time of the founding, in µs since 1970. Released nodes use ms. */
  readonly founded: number;
  readonly members: readonly Member[];
}

/** A request for a vote. */
export interface Vote {
  /**
   * `prepare`: promise to accept no lower ballot, and return the accepted state. `accept`: accept
   * a state. `confirm`: check that `ballot` was accepted last, and no higher one prepared. `copy`:
   * keep a state, which counts as accepted once this node is one of the voters.
   */
  readonly kind: "prepare" | "accept" | "confirm" | "copy";
  /** The uid of the voter that is asked. */
  readonly uid: string;
  readonly configuration: Configuration;
  readonly ballot: number;
  /** The state to accept or keep; otherwise `null`. */
  readonly state: Uint8Array | null;
}

/** The answer of a voter. */
export type VoteAnswer =
  /**
   * It agrees. To `prepare`, it returns the state that it accepted last, with its ballot, and the
   * time since then in ms. `isRestored`: its disk may be a backup, and it has accepted nothing since.
   */
  | {
    readonly kind: "ok";
    readonly ballot: number;
    readonly state: Uint8Array | null;
    readonly age?: number;
    readonly isRestored?: true;
  }
  /** It has promised a ballot that is higher. */
  | { readonly kind: "above"; readonly promised: number }
  /** It knows a newer configuration. */
  | { readonly kind: "newer"; readonly configuration: Configuration }
  /** It has no vote: it is new, or its disk was replaced. */
  | { readonly kind: "none" };

/** A request to the proposer. */
export type Command =
  | { readonly kind: "read"; readonly key: string }
  /** Returns the keys that begin with `key`, as the value of the result. */
  | { readonly kind: "keys"; readonly key: string }
  | { readonly kind: "change"; readonly change: Change }
  /** Gives a voter that has lost its disk its place back. */
  | { readonly kind: "replace"; readonly member: Member }
  /** Writes the state again, so that a new voter gets it. */
  | { readonly kind: "copy" };

/** The answer of the proposer. */
export type CommandAnswer =
  | { readonly kind: "done"; readonly result: ChangeResult }
  /**
   * Another voter is the proposer. The command was not executed, but if it `isSent`, voters may have
   * accepted its change.
   */
  | {
    readonly kind: "elsewhere";
    readonly place: number;
    readonly isSent: boolean;
  }
  /**
   * There is no result. `unreachable`: no voter got the change, and none will. `sent`: voters may
   * have accepted it, or may still do so. `forbidden`: guests may not send this command.
   */
  | { readonly kind: NoResult | "unreachable" | "sent" | "forbidden" };

/** The question for the configuration. */
export interface Hello {
  /** `true` if the node will found a configuration, if there is none. */
  readonly isFounder: boolean;
  /** The node, if it has no vote and wants one. */
  readonly member?: Member;
  /** The ids of all voters that it expects. */
  readonly voters?: readonly string[];
}

/** The answer to a node that asks for the configuration. */
export interface HelloAnswer {
  /** The configuration; `null` if the node knows none. */
  readonly configuration: Configuration | null;
  /** Time of the founding that the node remembers; 0 if it knows of none. */
  readonly founded: number;
  /** The uid of the node if it has no vote, and the other node may give it one; otherwise empty. */
  readonly uid: string;
  /** The time of day of the node, in ms since 1970. Released nodes do not send it. */
  readonly time?: number;
}

/** The only table. Further ones would have other numbers. */
const SLOT = 0;
const MAX_MEMBERS = 7;
/** Maximum length of all that surrounds the table in a state, in bytes. */
const STATE_ROOM = 512;
const VOTES = ["prepare", "accept", "confirm", "copy"] as const;
const COMMANDS = ["read", "change", "replace", "copy", "keys"] as const;
const VOTE_ANSWERS = ["ok", "above", "newer", "none"] as const;
const COMMAND_ANSWERS = [
  "done",
  "elsewhere",
  "unsure",
  "full",
  "unreachable",
  "sent",
  "forbidden",
] as const;

export function writeConfiguration(
  writer: Writer,
  { n, founded, members }: Configuration,
): void {
  writer.u32(n);
  writer.u64(founded);
  writer.u8(members.length);
  for (const { id, uid } of members) {
    writer.text(id);
    writer.text(uid);
  }
}

export function readConfiguration(reader: Reader): Configuration {
  const n = reader.u32();
  const founded = reader.u64();
  const length = reader.u8();
  if (length > MAX_MEMBERS) throw malformed(`it names ${length} voters`);
  const members = Array.from({ length }, () => ({
    id: reader.text(),
    uid: reader.text(),
  }));
  return { n, founded, members };
}

/** A table and its voters. */
export interface VotedState {
  readonly configuration: Configuration;
  readonly table: TableContents;
  /** The ballots that voters have accepted before, by their uids. Released nodes name none. */
  readonly accepted: readonly (readonly [uid: string, ballot: number])[];
}

/** Encodes a state. `size` is the maximum length of the table, in bytes. */
export function encodeState(
  { configuration, table, accepted }: VotedState,
  size: number,
): Uint8Array {
  const writer = new Writer(size + STATE_ROOM);
  writeConfiguration(writer, configuration);
  writeTable(writer, table);
  for (const [uid, ballot] of accepted) {
    writer.text(uid);
    writer.u64(ballot);
  }
  return writer.view();
}

/** @throws {SyntaxError} If the bytes are no state. */
export function decodeState(bytes: Uint8Array): VotedState {
  const reader = new Reader(bytes);
  const configuration = readConfiguration(reader);
  const table = readTable(reader);
  const accepted: [string, number][] = [];
  while (!reader.done) accepted.push([reader.text(), reader.u64()]);
  return { configuration, table, accepted };
}

export function encodeVote(vote: Vote): Uint8Array {
  const { kind, uid, configuration, ballot, state } = vote;
  const writer = new Writer(256 + (state?.length ?? 0));
  writer.u8(VOTES.indexOf(kind));
  writer.u16(SLOT);
  writer.text(uid);
  writeConfiguration(writer, configuration);
  writer.u64(ballot);
  writer.bytesOrNull(state);
  return writer.copy();
}

export function decodeVote(bytes: Uint8Array): Vote {
  const reader = new Reader(bytes);
  const kind = kindOf(reader, VOTES);
  checkSlot(reader);
  const uid = reader.text();
  const configuration = readConfiguration(reader);
  const ballot = reader.u64();
  return { kind, uid, configuration, ballot, state: reader.bytesOrNull() };
}

export function encodeVoteAnswer(answer: VoteAnswer): Uint8Array {
  const writer = new Writer(256);
  writer.u8(VOTE_ANSWERS.indexOf(answer.kind));
  if (answer.kind === "ok") {
    writer.u64(answer.ballot);
    writer.bytesOrNull(answer.state);
    // Released nodes ignore the last byte.
    writeAge(
      writer,
      answer.isRestored ? Math.max(1, answer.age ?? 0) : answer.age,
    );
    if (answer.isRestored) writer.u8(1);
  } else if (answer.kind === "above") writer.u64(answer.promised);
  else if (answer.kind === "newer") {
    writeConfiguration(writer, answer.configuration);
  }
  return writer.copy();
}

export function decodeVoteAnswer(bytes: Uint8Array): VoteAnswer {
  const reader = new Reader(bytes);
  const kind = kindOf(reader, VOTE_ANSWERS);
  if (kind === "ok") {
    const ballot = reader.u64();
    const state = reader.bytesOrNull();
    const answer = { kind, ballot, state, ...readAge(reader) };
    const isRestored = !reader.done && reader.u8() === 1;
    return isRestored ? { ...answer, isRestored } : answer;
  }
  if (kind === "above") return { kind, promised: reader.u64() };
  if (kind === "newer") {
    return { kind, configuration: readConfiguration(reader) };
  }
  return { kind };
}

/** Encodes the keys that a command asked for. */
export function encodeKeys(keys: readonly string[]): Uint8Array {
  const writer = new Writer(1_024);
  for (const key of keys) writer.text(key);
  return writer.copy();
}

export function decodeKeys(bytes: Uint8Array): string[] {
  const reader = new Reader(bytes);
  const keys: string[] = [];
  while (!reader.done) keys.push(reader.text());
  return keys;
}

/**
 * `avoid` has one bit for each place whose voter did not execute the command. `timeout` is the time
 * that the proposer has for it, in ms.
 */
export function encodeCommand(
  command: Command,
  avoid: number,
  timeout: number,
): Uint8Array {
  const writer = new Writer(128);
  writer.u8(COMMANDS.indexOf(command.kind));
  writer.u16(SLOT);
  writer.u8(avoid);
  writer.u16(timeout);
  if (command.kind === "read" || command.kind === "keys") {
    writer.text(command.key);
  } else if (command.kind === "replace") {
    writer.text(command.member.id);
    writer.text(command.member.uid);
  } else if (command.kind === "change") {
    const { key, since, value, tag, isRetry } = command.change;
    writer.text(key);
    writer.u64(since);
    writer.u48(tag);
    writer.u8(Number(isRetry));
    writer.bytesOrNull(value);
  }
  return writer.copy();
}

export function decodeCommand(bytes: Uint8Array): {
  readonly command: Command;
  readonly avoid: number;
  readonly timeout: number;
} {
  const reader = new Reader(bytes);
  const kind = kindOf(reader, COMMANDS);
  checkSlot(reader);
  const avoid = reader.u8();
  const timeout = reader.u16();
  if (kind === "copy") return { command: { kind }, avoid, timeout };
  if (kind === "read" || kind === "keys") {
    return { command: { kind, key: reader.text() }, avoid, timeout };
  }
  if (kind === "replace") {
    const member = { id: reader.text(), uid: reader.text() };
    return { command: { kind, member }, avoid, timeout };
  }
  const key = reader.text();
  const since = reader.u64();
  const tag = reader.u48();
  const isRetry = reader.u8() === 1;
  const value = reader.bytesOrNull();
  return {
    command: { kind, change: { key, since, value, tag, isRetry } },
    avoid,
    timeout,
  };
}

export function encodeCommandAnswer(
  answer: CommandAnswer,
  founded: number,
): Uint8Array {
  const writer = new Writer(64);
  writer.u8(COMMAND_ANSWERS.indexOf(answer.kind));
  writer.u64(founded);
  if (answer.kind === "elsewhere") {
    writer.u8(answer.place);
    writer.u8(Number(answer.isSent));
  } else if (answer.kind === "done") {
    writer.u8(Number(answer.result.isMade));
    writer.u64(answer.result.version);
    writer.bytesOrNull(answer.result.value);
    writeAge(writer, answer.result.age);
  }
  return writer.copy();
}

export function decodeCommandAnswer(
  bytes: Uint8Array,
): { readonly answer: CommandAnswer; readonly founded: number } {
  const reader = new Reader(bytes);
  const kind = kindOf(reader, COMMAND_ANSWERS);
  const founded = reader.u64();
  if (kind === "elsewhere") {
    const place = reader.u8();
    return { answer: { kind, place, isSent: reader.u8() === 1 }, founded };
  }
  if (kind !== "done") return { answer: { kind }, founded };
  const isMade = reader.u8() === 1;
  const version = reader.u64();
  const value = reader.bytesOrNull()?.slice() ?? null;
  const result = { isMade, version, value, ...readAge(reader) };
  return { answer: { kind, result }, founded };
}

export function encodeHello(
  { isFounder, member, voters = [] }: Hello,
): Uint8Array {
  const writer = new Writer(128);
  writer.u8(Number(isFounder));
  // Released nodes ignore the rest, and do not write it.
  if (member) {
    for (const text of [member.id, member.uid, ...voters]) writer.text(text);
  }
  return writer.copy();
}

export function decodeHello(bytes: Uint8Array): Hello {
  const reader = new Reader(bytes);
  const isFounder = reader.u8() === 1;
  if (reader.done) return { isFounder };
  const member = { id: reader.text(), uid: reader.text() };
  const voters: string[] = [];
  while (!reader.done) voters.push(reader.text());
  if (voters.length > MAX_MEMBERS) throw malformed("it names too many voters");
  return { isFounder, member, voters };
}

export function encodeHelloAnswer(answer: HelloAnswer): Uint8Array {
  const { configuration, founded, uid, time } = answer;
  const writer = new Writer(128);
  writer.u64(founded);
  writer.text(uid);
  writer.u8(Number(configuration !== null));
  if (configuration) writeConfiguration(writer, configuration);
  if (time !== undefined) writer.u48(time);
  return writer.copy();
}

export function decodeHelloAnswer(bytes: Uint8Array): HelloAnswer {
  const reader = new Reader(bytes);
  const founded = reader.u64();
  const uid = reader.text();
  const configuration = reader.u8() === 1 ? readConfiguration(reader) : null;
  const time = reader.done ? {} : { time: reader.u48() };
  return { configuration, founded, uid, ...time };
}

/** Writes an age at the end of a message, unless it is below 1 ms. */
function writeAge(writer: Writer, age = 0): void {
  if (age >= 1) writer.u32(Math.min(Math.floor(age), 0xffff_ffff));
}

function readAge(reader: Reader): { readonly age?: number } {
  return reader.done ? {} : { age: reader.u32() };
}

function kindOf<K>(reader: Reader, kinds: readonly K[]): K {
  const kind = kinds[reader.u8()];
  if (kind === undefined) throw malformed("its kind is unknown");
  return kind;
}

function checkSlot(reader: Reader): void {
  if (reader.u16() !== SLOT) throw malformed("it is for another table");
}
