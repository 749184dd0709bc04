/**
 * Closes the gap between a client's cursor of one server and the journal of another. The server that has issued
 * the cursor checks it, and sends the events in between. An empty answer means that it cannot.
 *
 * ```text
 * question  [user, key, cursor, n]      answer  [[typed, plain], …]: the events after the cursor, up to n
 * ```
 */
import type { WatchSource } from "@devts/node/objects/internal";
import { type Cursor, cursorOf } from "./cursors.ts";
import type { Journal } from "./journal.ts";
import type { Journals } from "./journals.ts";
import type { Texts } from "./texts.ts";

/** Time in which the other server must answer, and for which it waits for events that are on their way, in ms. */
const TIMEOUT = 3_000;
const CATCH_UP = 2_000;

/** Returns the journal of this server in which a cursor is valid, and which has all events since. */
export function journalAt(
  journals: Journals,
  user: string,
  key: string,
  cursor: Cursor,
): Journal | null {
  const journal = journals.inRun(cursor.run);
  const isValid = journal?.key === key && cursor.n >= journal.first &&
    journals.signer.hasIssued(user, key, cursor);
  return isValid ? journal : null;
}

/** Resolves to the events after a cursor up to `to`, or to `null` if its server does not have them. */
export async function askGap(
  source: WatchSource,
  user: string,
  key: string,
  cursor: Cursor,
  to: number,
): Promise<Texts[] | null> {
  const question = JSON.stringify([user, key, cursor.text, to]);
  const events = arrayIn(await source.ask(cursor.node, question, TIMEOUT));
  const isComplete = events?.length === Math.max(0, to - cursor.n) &&
    events.every(isEvent);
  return isComplete
    ? events.map(([typed, plain = typed]) => ({ typed, plain }))
    : null;
}

/** Answers the question of another server. */
export async function answerGap(
  journals: Journals,
  question: string,
): Promise<string> {
  const [user, key, text, to] = arrayIn(question) ?? [];
  const cursor = cursorOf(text);
  if (
    !cursor || typeof user !== "string" || typeof key !== "string" ||
    typeof to !== "number"
  ) return "";
  const behind = journalAt(journals, user, key, cursor);
  if (behind && behind.last < to) await catchUp(journals, behind, user, to);
  const journal = journalAt(journals, user, key, cursor);
  if (!journal || journal.last < to) return "";
  return JSON.stringify(
    journal.between(cursor.n, to).map(({ typed, plain }) =>
      plain === typed ? [typed] : [typed, plain]
    ),
  );
}

/** Resolves once a journal has an event, or once waiting is of no use. */
function catchUp(
  journals: Journals,
  journal: Journal,
  user: string,
  n: number,
): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      stop();
      cancel();
      resolve();
    };
    const cancel = journals.source.clock.after(CATCH_UP, done);
    const stop = journals.read(journal, {
      start: done,
      failed: done,
      event: (_, at) => void (at >= n && done()),
    }, user);
  });
}

function arrayIn(text: string): readonly unknown[] | null {
  try {
    const value: unknown = JSON.parse(text);
    return Array.isArray(value) ? value : null;
  } catch {
    return null;
  }
}

/** A line break in a text would end its message. */
function isEvent(value: unknown): value is [string, (string | null)?] {
  const isLine = (text: unknown): boolean =>
    typeof text === "string" && !/[\r\n]/.test(text);
  return Array.isArray(value) && isLine(value[0]) &&
    (value.length === 1 || value[1] === null || isLine(value[1]));
}
