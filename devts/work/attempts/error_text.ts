/** The error of an attempt, as it is stored. */
import { describeThrown, propertiesOf, reasonOf } from "@devts/node/internal";

/** Maximum size of the text, in bytes. */
const MAX_ERROR = 1_000;
/** Maximum size of the messages in a truncated error, in bytes. The rest is for its stack. */
const MAX_MESSAGES = 700;
/** Maximum number of errors in a chain of causes, as for `reasonOf`. */
const MAX_CHAIN = 5;
/** The text of a thrown object without a `message`. */
const OPAQUE = "[object Object]";
const GAP = " … ";

const encoder = new TextEncoder();

/**
 * Shortens the text that describes an error, if it is too long. Each message of its chain of causes loses its
 * middle: an ORM puts a whole statement into the message, and the reason into `cause` or at the end.
 */
export function errorText(
  error: unknown,
  text: string = describeThrown(error),
): string {
  if (text === OPAQUE) return shortened(fieldsOf(error), MAX_ERROR);
  if (head(text, MAX_ERROR).length === text.length) return text;
  const messages = messagesOf(error);
  const shortestFirst = [...messages.entries()]
    .sort(([, a], [, b]) => a.length - b.length);
  let room = MAX_MESSAGES;
  for (const [done, [at, message]] of shortestFirst.entries()) {
    const short = shortened(message, room / (messages.length - done));
    room -= encoder.encode(short).length;
    messages[at] = short;
  }
  const reason = messages.reduceRight((causes, message) =>
    message.includes(causes) ? message : `${message}: ${causes}`
  );
  return text.replace(reasonOf(error), () => reason);
}

/** Returns a text that every owner can store. */
export function storable(text: string): string {
  return head(text.toWellFormed(), MAX_ERROR);
}

/** Returns an object as JSON, without nested ones: the errors of HTTP clients hold requests with their credentials. */
function fieldsOf(thrown: unknown): string {
  try {
    const fields = Object.entries(propertiesOf(thrown)).filter(([, value]) =>
      ["string", "number", "boolean"].includes(typeof value)
    );
    if (fields.length > 0) return JSON.stringify(Object.fromEntries(fields));
  } catch {
    // A getter of the application has thrown.
  }
  return OPAQUE;
}

function messagesOf(error: unknown): string[] {
  const messages = [reasonOf(error, 0)];
  try {
    for (let next = error; messages.length < MAX_CHAIN;) {
      next = next instanceof Error && next.cause;
      if (!(next instanceof Error)) break;
      messages.push(reasonOf(next, 0));
    }
  } catch {
    // A getter of the application has thrown.
  }
  return messages;
}

/** Returns the start and the end of a text, in `size` bytes. */
function shortened(text: string, size: number): string {
  if (head(text, size).length === text.length) return text;
  const half = (size - encoder.encode(GAP).length) / 2;
  const reversed = [...text.slice(-half)].reverse().join("");
  return head(text, half) + GAP + [...head(reversed, half)].reverse().join("");
}

/** Returns the start of a text that fits into `size` bytes. */
function head(text: string, size: number): string {
  const { read } = encoder.encodeInto(text, new Uint8Array(Math.floor(size)));
  return text.slice(0, read);
}
