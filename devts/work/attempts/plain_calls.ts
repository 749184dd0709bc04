/**
 * Warns of a handler that passes work on without `publish` and without an id, as each repeat doubles that work. To
 * follow a handler costs more than a short one takes, so only first calls and repeats are followed. The owner of an
 * object warns of the calls that change it: see `node/objects/owner/warnings.ts`.
 */
import type { Scope } from "@devts/node";
import {
  HANDLER,
  inSection,
  isInSection,
  warnWithLine,
} from "@devts/node/internal";

/** Number of calls of each worker or workflow that are followed although they are no repeats. */
const FIRST_CALLS = 100;

const callsOf = new WeakMap<object, number>();
/** The scopes of the targets that have warned. */
const warned = new WeakSet<object>();

/** Calls a handler. `source` is the same object for all calls of a worker or a workflow. */
export function followHandler<T>(
  source: object,
  isRepeated: boolean,
  handle: () => T,
): T {
  const calls = callsOf.get(source) ?? 0;
  if (calls >= FIRST_CALLS && !isRepeated) return handle();
  callsOf.set(source, calls + 1);
  return inSection(HANDLER, handle);
}

/** Notes a call that its target cannot deduplicate. Warns once for each target if a handler makes it. */
export function notePlainCall(
  scope: Pick<Scope, "name" | "logger">,
  method: string,
): void {
  if (!isInSection(HANDLER) || warned.has(scope)) return;
  warned.add(scope);
  warnWithLine(
    scope.logger,
    `a handler calls ${method}() of "${scope.name}" without an id, so a retry or a crash doubles that work; use the \`publish\` that the handler gets, or pass an \`id\``,
  );
}
