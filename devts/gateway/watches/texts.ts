/** A state or an event as text. All who watch a key share it. */
import { withoutBuffers } from "@devts/node/internal";
import { tagged } from "../../client/values.ts";
import { asJson, plainText } from "../input.ts";

/** The two forms of a value. Most often they are the same string. */
export interface Texts {
  /** For the typed client. */
  readonly typed: string;
  /** For all others; `null` if JSON cannot hold it. */
  readonly plain: string | null;
}

/** Returns the texts of a value that came through a codec, and so has no cycles. */
export function textsOf(decoded: unknown): Texts {
  const value = withoutBuffers(decoded);
  const withTags = tagged(value);
  const typed = JSON.stringify(withTags);
  if (withTags === value) return { typed, plain: typed };
  try {
    return { typed, plain: plainText(value) };
  } catch {
    return { typed, plain: null };
  }
}

/** Returns the texts of a message or a log entry. A reader cannot skip one, so a bigint must not stop it. */
export function readerTexts(shown: object): Texts {
  const { typed, plain } = textsOf(shown);
  return {
    typed,
    plain: plain ?? JSON.stringify(asJson(withoutBuffers(shown))),
  };
}
