/** Reads the text in a file or in the standard input, as editors and shells save it. */
import { Buffer } from "node:buffer";
import process from "node:process";
import { encodingOf, readBytes } from "../compose/key_files.ts";
import { UsageError } from "./arguments.ts";

/** The argument that stands for the standard input. */
export const STANDARD_INPUT = "-";
/** Maximum size of the standard input, which may be endless, in MiB. */
const MAX_INPUT = 64;

/**
 * Returns the text in a file, or with `-` in the standard input.
 *
 * @throws {UsageError} If it is empty, or no text.
 */
export async function readInput(path: string): Promise<string> {
  return path === STANDARD_INPUT
    ? decodeInput(await readStandardInput(), "the standard input")
    : decodeInput(await readBytes(path), `"${path}"`);
}

/**
 * Decodes UTF-8 or UTF-16, without the byte order mark and the line ends after the last line.
 *
 * @param source Name of the input, for messages.
 * @throws {UsageError} If the bytes are empty, or no such text.
 */
export function decodeInput(bytes: Uint8Array, source: string): string {
  const text = decoded(bytes);
  if (text === null || text.includes("\0")) {
    throw new UsageError(
      `Cannot read ${source}: it is no text in UTF-8 or UTF-16. Save it as UTF-8`,
    );
  }
  if (text.trim() === "") {
    throw new UsageError(
      `Cannot read ${source}: it is empty. Check the command that writes it`,
    );
  }
  let end = text.length;
  while (text[end - 1] === "\n" || text[end - 1] === "\r") end--;
  return text.slice(0, end);
}

function decoded(bytes: Uint8Array): string | null {
  try {
    return new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes);
  } catch {
    return null;
  }
}

async function readStandardInput(): Promise<Uint8Array> {
  if (process.stdin.isTTY) {
    throw new UsageError(
      `Cannot read the standard input for "-": it is a terminal. Redirect a file into it, or pass '"-"' for a dash`,
    );
  }
  const input: AsyncIterable<Uint8Array> = process.stdin;
  const parts: Uint8Array[] = [];
  let size = 0;
  for await (const part of input) {
    size += part.length;
    if (size > MAX_INPUT * 2 ** 20) {
      throw new UsageError(
        `Cannot read the standard input: it has more than ${MAX_INPUT} MiB. Split the data`,
      );
    }
    parts.push(part);
  }
  return Buffer.concat(parts);
}
