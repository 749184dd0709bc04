/**
 * The data of a reply to a request that has failed.
 *
 * ```text
 * failure  position of the reason u8, from 1 on · text in UTF-8
 * ```
 */

/** Released nodes read unknown reasons as `handler`. */
const REASONS = ["unhandled", "handler", "invalid", "forbidden"] as const;
/** Maximum length of a text, in characters. */
const MAX_TEXT = 1_024;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Why a request has failed. */
export type ReplyFailure = typeof REASONS[number];

export function writeFailure(reason: ReplyFailure, text: string): Uint8Array {
  const body = encoder.encode(text.slice(0, MAX_TEXT));
  const bytes = new Uint8Array(1 + body.length);
  bytes[0] = 1 + REASONS.indexOf(reason);
  bytes.set(body, 1);
  return bytes;
}

export function readFailure(
  bytes: Uint8Array,
): { readonly reason: ReplyFailure; readonly text: string } {
  const reason = REASONS[(bytes[0] ?? 0) - 1] ?? "handler";
  return { reason, text: decoder.decode(bytes.subarray(1, 1 + 4 * MAX_TEXT)) };
}
