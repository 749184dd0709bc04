/**
 * Reads files with secrets and keys in the formats of common editors and tools: UTF-8 or
 * UTF-16, with or without a byte-order mark, comments, quotes and a name in front.
 */

/** Permission bits of users who neither own a file nor are in its group. */
const WORLD = 0o007;
/** Matches the words that could be a secret, or a line of a long one. */
const LIKE_A_SECRET = /[\w+/-]{40,}/g;
const HIDDEN = "(hidden, as it looks like a secret)";
const COMMENT = /(?:^|\s+)#.*$/;
/** The name in front of a value: `SECRET=`, `export SECRET=` or `secret: `. */
const NAME = /^(?:export\s+)?[A-Za-z_]\w*(?:\s*=\s*|:\s+)(?=[^\s=])/;

/**
 * Reads a text file in UTF-8 or UTF-16, with or without a byte-order mark.
 *
 * @param path The file.
 */
export async function readText(path: string | URL): Promise<string> {
  return textOf(await readBytes(path));
}

/** Decodes UTF-8 or UTF-16, with or without a byte-order mark. */
export function textOf(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes);
}

/**
 * Reads a text file, unless every user of the machine has access to it. Its group may have
 * access, since mounted secrets of containers have the mode 0440.
 *
 * @param path The file.
 * @param what Name of the content, for messages.
 * @throws {TypeError} If users other than its owner and its group have access.
 */
export async function readPrivateText(
  path: string | URL,
  what: string,
): Promise<string> {
  return textOf(await readPrivateBytes(path, what));
}

/** As {@linkcode readPrivateText}, for the bytes. */
export async function readPrivateBytes(
  path: string | URL,
  what: string,
): Promise<Uint8Array> {
  const mode = await modeOf(path).catch((error) => {
    throw withoutPath(error, String(path));
  });
  if ((mode & WORLD) === 0) return await readBytes(path);
  throw new TypeError(
    `Cannot use ${what} in "${path}": every user can read it; run "chmod 600" on it, ` +
      "or mount it with the mode 0440",
  );
}

/**
 * Runs a function that reads files for the program. The stack of an error begins at the line that has
 * called `method`.
 */
export async function forCaller<T>(
  method: (...args: never[]) => unknown,
  read: () => Promise<T>,
): Promise<T> {
  // In Bun, the stack does not lead to the program after an `await`.
  const call = { stack: "" };
  Error.captureStackTrace?.(call, method);
  try {
    return await read();
  } catch (error) {
    if (error instanceof Error) {
      const [, frames = ""] = /((?:\n\s+at .*)*)$/.exec(call.stack) ?? [];
      error.stack = `${error.name}: ${error.message}${frames}`;
    }
    throw error;
  }
}

/** Removes a path from an error if it may be the secret itself, which people pass in place of its file. */
function withoutPath(error: unknown, path: string): unknown {
  // Random text has no dot, and almost never a folder in lower case.
  const isPath = /\.|[/\\][a-z_-]{3,}[/\\]/.test(path);
  if (isPath || !(error instanceof Error)) return error;
  const message = withoutSecrets(error.message, [path]);
  if (message === error.message) return error;
  error.message = `${message}; pass the path of a file, not its content`;
  error.stack = withoutSecrets(error.stack ?? "", [path]);
  Reflect.deleteProperty(error, "path");
  return error;
}

/** Explains the error for a missing file, and keeps its class and code. */
async function explainMissing<T>(
  path: string | URL,
  read: Promise<T>,
): Promise<T> {
  try {
    return await read;
  } catch (error) {
    const isMissing = error instanceof Error &&
      (error.name === "NotFound" || "code" in error && error.code === "ENOENT");
    if (isMissing) {
      error.message =
        `Cannot read "${path}": there is no such file; a relative path begins at the folder where the program was started`;
    }
    throw error;
  }
}

// In Deno, its own functions are used, since programs may rely on `Deno.errors`.

/** Reads a file. The error for a missing one says where it was sought. */
export async function readBytes(path: string | URL): Promise<Uint8Array> {
  if (typeof Deno !== "undefined") {
    return await explainMissing(path, Deno.readFile(path));
  }
  const { readFile } = await import("node:fs/promises");
  return await explainMissing(path, readFile(path));
}

/** Returns the permission bits of a file. Windows has none, so they are 0 there. */
async function modeOf(path: string | URL): Promise<number> {
  if (typeof Deno !== "undefined") {
    const { mode } = await explainMissing(path, Deno.stat(path));
    return Deno.build.os === "windows" ? 0 : mode ?? 0;
  }
  const { stat } = await import("node:fs/promises");
  const { mode } = await explainMissing(path, stat(path));
  return process.platform === "win32" ? 0 : mode;
}

/**
 * Writes a new file that only its owner can read.
 *
 * @throws {Error} If the file exists: with the code `EEXIST`, in Deno a
 * `Deno.errors.AlreadyExists`.
 */
export async function createPrivateFile(
  path: string | URL,
  text: string,
): Promise<void> {
  const mode = 0o600;
  if (typeof Deno !== "undefined") {
    return await Deno.writeTextFile(path, text, { createNew: true, mode });
  }
  const { writeFile } = await import("node:fs/promises");
  await writeFile(path, text, { flag: "wx", mode });
}

/** Returns the lines of a text, without empty ones, comments and a name in front. */
export function valuesIn(text: string): string[] {
  return text.split(/[\r\n]+/)
    .map((line) => line.trim().replace(COMMENT, "").replace(NAME, ""))
    .filter((value) => value !== "");
}

/** Replaces the passwords of the URLs in a message. */
export function withoutPasswords(message: string): string {
  return message.replace(/(\w:\/\/[^\s:/"]*:)[^\s"]*@/g, "$1***@");
}

/** Replaces whatever in a message could be a secret among some words, such as the arguments of a command. */
export function withoutSecrets(
  message: string,
  words: readonly string[],
): string {
  return words.flatMap((word) => word.match(LIKE_A_SECRET) ?? [])
    .reduce((text, secret) => text.replaceAll(secret, HIDDEN), message);
}

/**
 * Returns named strings of a JSON object.
 *
 * @param json The object. No message contains any part of it.
 * @throws {TypeError} If it is not a JSON object, or lacks one of the strings.
 */
export function textsIn<Name extends string>(
  json: string,
  ...names: readonly Name[]
): Record<Name, string> {
  const texts = new Map(Object.entries(parsed(json)));
  const entries = names.map((name) => {
    const text = texts.get(name);
    if (typeof text === "string") return [name, text];
    throw new TypeError(`it has no "${name}"`);
  });
  return Object.fromEntries(entries);
}

function parsed(json: string): object {
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch {
    // The error of the parser would quote the text, which may be a private key.
  }
  if (typeof value === "object" && value !== null) return value;
  throw new TypeError("it is not a JSON object");
}

/** Returns the encoding of a text that begins with a byte-order mark or an ASCII character. */
export function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe || second === 0) return "utf-16le";
  if (first === 0xfe && second === 0xff || first === 0) return "utf-16be";
  return "utf-8";
}
