/** What the owner knows about one call, from its arrival until its method has returned. */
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

  constructor(id: SentId, method: string) {
    this.id = id;
    this.method = method;
  }

  noteChange(undo: UndoLog): void {
    const before = this.changes;
    if (before === "bare") return;
    this.changes = undo.isInTransaction ? "transactions" : "bare";
    if (this.changes !== before) undo.add(() => this.changes = before);
  }
}
