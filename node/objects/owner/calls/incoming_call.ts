/** The state of one call at its owner, from its arrival until its method has returned. */
import type { SentId } from "../../wire/call_messages.ts";
import type { UndoLog } from "../store/undo_log.ts";

/** A call at its owner. It lacks the arguments, as each timer that its method starts keeps it in memory. */
export class IncomingCall {
  /** An idempotency key replaces the id that the caller has sent. */
  id: SentId;
  method: string;
  /**
   * Whether it has changed rows, changed the log or published. It is `bare` once a change was made outside a
   * transaction. Undone changes do not count.
   */
  changes: "none" | "transactions" | "bare" = "none";
  /** `true` once it has emitted an event, set the alarm or made a call. */
  hasOtherEffects = false;
  /** Number of times that it has called `exclusive`. */
  exclusiveWorks = 0;
  hasReturned = false;
  /** `true` if its work in `exclusive` was dropped. */
  isDropped = false;
  readonly #timeout: number;
  #deadline: number | undefined;

  /** `deadline` is missing unless the call has already waited. */
  constructor(id: SentId, method: string, deadline?: number) {
    this.#timeout = id.timeout;
    this.#deadline = deadline;
    this.id = id;
    this.method = method;
  }

  /** `true` if devts has seen an effect of it. */
  get hasEffects(): boolean {
    return this.changes !== "none" || this.hasOtherEffects ||
      this.exclusiveWorks > 1;
  }

  /** Returns the time at which its caller gives up, in ms. Call it when a wait begins: other calls never read the clock. */
  deadline(now: number): number {
    return this.#deadline ??= now + this.#timeout;
  }

  /** Notes that the caller of a retry now waits for this call, too. */
  join(retry: IncomingCall, now: number): void {
    this.#deadline = Math.max(this.deadline(now), retry.deadline(now));
  }

  /** Drops its work in `exclusive`, if all its callers have given up and that leaves nothing half done. */
  dropIfExpired(now: number): boolean {
    const hasBegun = this.hasEffects || this.hasReturned;
    return this.isDropped = !hasBegun && now > this.deadline(now);
  }

  noteChange(undo: UndoLog): void {
    const before = this.changes;
    if (before === "bare") return;
    this.changes = undo.isInTransaction ? "transactions" : "bare";
    if (this.changes !== before) undo.add(() => this.changes = before);
  }
}
