/**
 * Keeps the unhandled rejections of a workflow's function from ending the process. A replay would repeat them on each
 * next server. All other rejections are handled as they are without devts.
 *
 * Node.js and Deno report rejections after each task, so those of a turn are its own, and the listener exists only
 * during turns. Bun reports them after a whole batch of tasks. There, the async context tells whose they are.
 */

const EVENT = "unhandledRejection";
/** Marks the listener. It is global, as bundlers may load two copies of devts. */
const OURS = Symbol.for("devts.rejections");

/** Receives the reason of an unhandled rejection. */
export type Report = (reason: unknown) => void;

const { process } = globalThis;
const contexts = process?.versions?.["bun"]
  ? new (process.getBuiltinModule("node:async_hooks").AsyncLocalStorage)<
    Report
  >()
  : null;

/** The function for the turn that runs. */
let current: Report | undefined;
/** The listeners of the application, which may exit, and so rest during turns; `null` without our listener. */
let resting: Report[] | null = null;
let turns = 0;
let isWatching = false;

const listener = Object.assign((reason: unknown): void => {
  const report = contexts ? contexts.getStore() : current;
  if (report) return report(reason);
  if (process.listeners(EVENT).some((one) => !(OURS in one))) return;
  // Any listener turns the default of the runtime off.
  stopListening();
  Promise.reject(reason);
}, { [OURS]: true });

/** Runs a turn, which must be the start of a task. `report` gets the rejections that its microtasks leave unhandled. */
export function guardTurn(report: Report, turn: () => void): void {
  current = report;
  turns++;
  if (!resting && typeof process?.prependListener === "function") listen();
  if (contexts) contexts.run(report, turn);
  else turn();
}

/** Ends the guard. Call it in the task that directly follows the last turn. */
export function endTurns(): void {
  current = undefined;
  if (!contexts) stopListening();
}

function listen(): void {
  // These are the listeners of this event.
  resting = contexts ? [] : process.rawListeners(EVENT) as Report[];
  for (const one of resting) process.off(EVENT, one);
  process.prependListener(EVENT, listener);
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
  process.off(EVENT, listener);
  for (const one of resting) process.on(EVENT, one);
  resting = null;
}
