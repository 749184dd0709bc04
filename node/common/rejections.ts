/**
 * Keeps two kinds of unhandled rejections from ending the process. All others are handled as they are without devts.
 *
 * - A replay would repeat those of a workflow's function on each next server. Node.js and Deno report rejections after
 *   each task, so those of a turn are its own. Bun reports them after a whole batch of tasks. There, the async context
 *   tells whose they are.
 * - A rollback of `once` causes others. They can come at any later time, so the listener then stays between turns.
 */

const EVENT = "unhandledRejection";
/** Marks the listener. It is global, as bundlers may load two copies of devts. */
const OURS = Symbol.for("devts.rejections");

/** Receives the reason of an unhandled rejection. */
export type Report = (reason: unknown) => void;

/** Returns the receiver of a rejection that it recognizes. It runs in the async context of that rejection. */
export type Recognize = (reason: unknown) => Report | undefined;

type Method = "on" | "off" | "prependListener";

const { process } = globalThis;
/**
 * The runtime's own methods. Next.js replaces those on `process`: they put a listener behind its filter, and uninstall
 * that filter for good when it is removed.
 */
const native: Partial<Record<Method, (event: string, one: Report) => unknown>> =
  Object.getPrototypeOf(process ?? {});
const contexts = process?.versions?.["bun"]
  ? new (process.getBuiltinModule("node:async_hooks").AsyncLocalStorage)<
    Report
  >()
  : null;

/** The function for the turn that runs. */
let current: Report | undefined;
/** The listeners of the application, which may exit, and so rest during turns; `null` between turns. */
let resting: Report[] | null = null;
const recognizers = new Set<Recognize>();
let turns = 0;
let isWatching = false;

const listener = Object.assign((reason: unknown): void => {
  const report = reportOf(reason);
  if (report) return report(reason);
  if (process.listeners(EVENT).some((one) => !(OURS in one))) return;
  // Any listener turns the default of the runtime off.
  stopListening();
  change("off", listener);
  // Only the last copy of devts repeats it, or the copies would multiply it without end.
  if (!process.listeners(EVENT).some((one) => OURS in one)) {
    Promise.reject(reason);
  }
  // A listener for `uncaughtException` may keep the process alive.
  if (recognizers.size > 0) {
    process.off("uncaughtExceptionMonitor", guardAgain);
    process.once("uncaughtExceptionMonitor", guardAgain);
  }
}, { [OURS]: true });

/** Runs a turn, which must be the start of a task. `report` gets the rejections that its microtasks leave unhandled. */
export function guardTurn(report: Report, turn: () => void): void {
  current = report;
  turns++;
  if (!resting && native.prependListener) listen();
  if (contexts) contexts.run(report, turn);
  else turn();
}

/** Ends the guard. Call it in the task that directly follows the last turn. */
export function endTurns(): void {
  current = undefined;
  if (!contexts) stopListening();
}

/** From now on, the rejections that a function recognizes go to their receiver. Listeners of the application still hear them. */
export function guardRejections(recognize: Recognize): void {
  if (!native.prependListener) return;
  recognizers.add(recognize);
  change("off", listener);
  change("prependListener", listener);
}

/** Returns true in a listener if devts handles this rejection, so that it would not end the process. */
export function isGuardedRejection(reason: unknown): boolean {
  return reportOf(reason) !== undefined;
}

function change(method: Method, one: Report): void {
  native[method]?.call(process, EVENT, one);
}

function guardAgain(): void {
  recognizers.forEach(guardRejections);
}

function reportOf(reason: unknown): Report | undefined {
  const ofTurn = contexts ? contexts.getStore() : current;
  if (ofTurn) return ofTurn;
  for (const recognize of recognizers) {
    const report = recognize(reason);
    if (report) return report;
  }
}

function listen(): void {
  change("off", listener);
  // These are the listeners of this event.
  resting = contexts ? [] : process.rawListeners(EVENT) as Report[];
  for (const one of resting) change("off", one);
  change("prependListener", listener);
  if (!isWatching) stopWhenQuiet();
}

/** Stops after a round of the event loop without turns: in Bun, or if a simulated crash has skipped `endTurns`. */
function stopWhenQuiet(): void {
  const before = turns;
  isWatching = true;
  setImmediate(() => {
    isWatching = false;
    if (resting && turns !== before) stopWhenQuiet();
    else stopListening();
  });
}

function stopListening(): void {
  if (!resting) return;
  if (recognizers.size === 0) change("off", listener);
  for (const one of resting) change("on", one);
  [resting, current] = [null, undefined];
}
