/**
 * Warns of two likely mistakes that only the owner can see: a handler changes an object with a call that its retry
 * repeats, and a method throws after a change, which stays.
 */
import { see, thrownAt } from "../../../common/call_sites.ts";
import type { UndoLog } from "../store/undo_log.ts";

/** Whether one call has changed rows, changed the log or published. Undone changes do not count. */
export class CallChanges {
  /** `bare` once a change was made outside a transaction. */
  kind: "none" | "transactions" | "bare" = "none";

  add(undo: UndoLog): void {
    const before = this.kind;
    if (before === "bare") return;
    this.kind = undo.isInTransaction ? "transactions" : "bare";
    if (this.kind !== before) undo.add(() => this.kind = before);
  }
}

/** What the warnings need from the node of the objects. */
interface WarningContext {
  readonly scope: object;
  readonly Class: { readonly name: string };
  warn(message: string): void;
}

/** The warnings that each class has logged, by its scope: at most two for each method. */
const logged = new WeakMap<object, Set<string>>();

function isFirst(scope: object, warning: string): boolean {
  const all = logged.get(scope) ?? new Set();
  if (all.has(warning)) return false;
  logged.set(scope, all.add(warning));
  return true;
}

/** Warns of a plain call with which a handler has changed an object. */
export function warnOfHandler(
  { scope, Class, warn }: WarningContext,
  method: string,
  line: string,
): void {
  if (!isFirst(scope, `handler ${method}`)) return;
  warn(
    `a handler changes an object with a plain call of ${method}() of ${Class.name}, so a retry or a crash runs that method again; unless it is idempotent, use the \`publish\` that the handler gets, or step.call()${
      see(line || null)
    }`,
  );
}

/** Warns of a method that has thrown after a change outside a transaction. */
export function warnOfThrow(
  { scope, Class, warn }: WarningContext,
  method: string,
  error: unknown,
): void {
  if (!isFirst(scope, `throw ${method}`)) return;
  warn(
    `${method}() of ${Class.name} threw after a change, and that change stays; check first, or put the change and the throw into this.store.transaction(). To keep a change on purpose, make it in a transaction that ends before the throw${
      see(error instanceof Error ? thrownAt(error) : null)
    }`,
  );
}
