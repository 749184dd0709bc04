/** The error that a topic throws. */
import { brand } from "@devts/node/internal";

/** Says why a topic takes no further message. */
export const TOPIC_FULL =
  'it has reached maxBytes, and a consumer still needs its oldest messages; "devts topics list" shows which. If the keys of a compacted topic take that much, delete some or raise maxBytes';
/** Says why a topic with room takes no message at the moment. */
export const TOPIC_BUSY =
  "it gets messages faster than its storage takes them; they follow once it has caught up";

/** Why a call of a topic failed. Nothing was published or changed. */
export type TopicFailure =
  /** The key may have changed since the position in `expect`. Read on, and decide again. */
  | "conflict"
  /** A limit is reached, such as `maxBytes` while a consumer still needs the oldest messages. */
  | "full"
  /** Retention or compaction has deleted messages that were to be read, or they are lost. */
  | "trimmed"
  /** The cursor or position belongs to another history of the topic, as after a restore. */
  | "diverged"
  /** The consumer that was awaited has a dead letter. */
  | "failed"
  /** There is no such consumer. */
  | "consumer";

/** Is thrown if a topic refuses a call. */
export class TopicError extends Error {
  static {
    brand(this, "TopicError");
  }

  /** Reason for the failure. */
  readonly reason: TopicFailure;

  /** Creates the error. `message` is a sentence that names the topic. */
  constructor(reason: TopicFailure, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "TopicError";
    this.reason = reason;
  }
}
