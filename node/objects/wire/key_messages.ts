/** The question to the owner of a partition for its keys, and the answer. */
import type { Reader, Writer } from "../../wire/bytes.ts";

/** Asks for the next keys of a partition that begin with `start` and come after `after`. */
export interface KeysQuestion {
  readonly partition: number;
  readonly start: string;
  readonly after: string;
}

export function writeKeysQuestion(
  writer: Writer,
  { partition, start, after }: KeysQuestion,
): void {
  writer.u16(partition);
  writer.text(start);
  writer.text(after);
}

export function readKeysQuestion(reader: Reader): KeysQuestion {
  return {
    partition: reader.u16(),
    start: reader.text(),
    after: reader.text(),
  };
}

export function writeKeys(writer: Writer, keys: readonly string[]): void {
  writer.u32(keys.length);
  for (const key of keys) writer.text(key);
}

export function readKeys(reader: Reader): string[] {
  const keys: string[] = [];
  // Malformed numbers end with an error at the end of the message.
  for (let left = reader.u32(); left > 0; left--) keys.push(reader.text());
  return keys;
}
