/** The state of a call at its caller, until it has a result. */
import type { OpenCall as Settling } from "../../common/watched_promise.ts";
import type { PacedBacklog } from "../admission/paced_backlog.ts";
import type { Encoded } from "../wire/encoded_values.ts";
import type { CallLine, LinedCall } from "./call_line.ts";
import type { CallsOfKey } from "./call_numbers.ts";
import type { LostOwners } from "./lost_owners.ts";

/** A call without a result. */
export interface OpenCall extends Settling<unknown>, LinedCall<OpenCall> {
  readonly key: string;
  /** All calls of the key. */
  readonly all: CallsOfKey<OpenCall>;
  /** That of `all` if it has an order, and else one of its own; `null` if it passes no gate. */
  readonly line: CallLine<OpenCall> | null;
  /** The backlog that counts it, and the one in which it has a slot. */
  backlog: PacedBacklog | null;
  slot: PacedBacklog | null;
  /** `true` if a handler or a method makes it. It goes first, and is not shed. */
  readonly isContinuation: boolean;
  readonly method: string;
  /** `true` if the first argument is an idempotency key. */
  readonly isKeyed: boolean;
  /** `true` if it must change nothing. */
  readonly isRead: boolean;
  args: Encoded;
  /** The trace context of the caller. */
  readonly trace: string | undefined;
  readonly handlerLine: string | undefined;
  readonly begun: number;
  readonly until: number;
  readonly outageTimeout: number;
  /** Removes the listener of its signal. */
  forget: () => void;
  /** Cancels the next attempt. */
  cancel: () => void;
  attempts: number;
  /** Number of attempts that no owner has refused before they began. While it is 0, the call has had no effect. */
  doubts: number;
  /** Number of refusals in the epoch to which it was last sent. Pauses grow with it. */
  refusals: number;
  /** Names the last attempt, so that replies to earlier ones are ignored. */
  ticket: number;
  /** The node that it was sent to; empty while it waits for an owner. */
  node: string;
  /** `true` if the class of the last owner has no such method. */
  isMissing: boolean;
  /** `true` if the last owner has told it to wait. */
  isDeferred: boolean;
  /** `true` once its method is known to have returned a promise. */
  hasAwaited: boolean;
  /** The epoch that it was sent to, and when. */
  epoch: number;
  sentAt: number;
  /** `true` if another node has not replied to the last attempt. */
  isUnanswered: boolean;
  /** The owners that were replaced or lost in that state; `null` if there are none. */
  lost: LostOwners | null;
}
