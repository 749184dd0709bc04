/**
 * Warns of races in which a message may reach another wait than the function expects. Only the application knows
 * whether that is a mistake: the wrapper of a wait may drop a late message, or count it as a vote.
 */
import { quoted } from "@devts/node/internal";
import { titleOfStep } from "../rows.ts";
import { type Call, messageNamesOf } from "./calls.ts";
import { warnOnce, type WorkflowContext } from "./context.ts";
import { areRacesWatched, type Interest } from "./races.ts";

const WRAPPED = "lost a race behind then() or an async function";
const ADVICE =
  "pass the wait itself to Promise.race, or use step.waitFor(names, { timeout })";

export class RaceWarnings {
  readonly #context: WorkflowContext;
  readonly #run: string;
  /** The latest wait for each name. */
  readonly #latest = new Map<string, Call>();
  /** For each name, a wait that has given its message to a wrapper which nothing awaits. */
  readonly #missed = new Map<string, Call>();
  /** The step with whose end the present turn has begun. */
  #settled: Call | null = null;

  constructor(context: WorkflowContext, run: string) {
    this.#context = context;
    this.#run = run;
  }

  /** Notes that the function asks for a step. */
  asked(call: Call): void {
    for (const name of messageNamesOf(call)) {
      const older = this.#latest.get(name)?.interest;
      const missed = this.#missed.get(name);
      this.#latest.set(name, call);
      this.#missed.delete(name);
      if (missed && !call.row) this.#warnOfMissed(name, missed);
      if (older?.hasLost) {
        older.onRevival = () =>
          this.#warnOnce(
            `uses a wait for ${
              quoted(name)
            } that has lost a race, although a newer one may have taken its message: reuse the older wait in the next race, or await it before you ask for another`,
          );
      } else if (older?.mayHaveLost) {
        this.#warnOnce(
          `waits for ${
            quoted(name)
          } again, although an older wait for it has ${WRAPPED}. That one can take a message while no newer wait is open: ${ADVICE}`,
        );
      } else if (older?.state === "pending" && !areRacesWatched()) {
        this.#warnOnce(
          `waits for ${
            quoted(name)
          } again while an older wait for it is open. Other code has replaced or frozen Promise.race, so the loser of a race can swallow a message: use step.waitFor(names, { timeout })`,
        );
      }
    }
  }

  /** Notes the step with whose end a turn begins. */
  settled(call: Call): void {
    const { wrapper, hasLost } = call.interest;
    this.#settled = call;
    if (wrapper?.hasLost && !hasLost) this.reached(wrapper);
  }

  /** Notes that this end has reached a wrapper which has lost. */
  reached(wrapper: Interest): void {
    const call = this.#settled;
    if (call?.row?.kind !== "waitFor" || !call.row.value) return;
    const name = call.row.message ?? call.name;
    this.#missed.set(name, call);
    wrapper.onRevival = () => this.#missed.delete(name);
  }

  #warnOfMissed(name: string, { key }: Call): void {
    this.#context.failureLog.warn(
      "failed",
      `${titleOfStep(this.#run, key)} has taken a message ${
        quoted(name)
      } after it had ${WRAPPED}, and the run now waits for another. Unless that code has handled the message, send it again: the history has its data. To prevent this, ${ADVICE}`,
    );
  }

  #warnOnce(habit: string): void {
    const message = `in the run ${quoted(this.#run)}, the function ${habit}`;
    warnOnce(this.#context, habit, message);
  }
}
