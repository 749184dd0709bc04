/**
 * Describes the actions with which an operator repairs work. The command line declares its commands from this table,
 * and the dashboard its buttons and their questions. The dashboard's script includes this file, so it imports nothing.
 */

/** An action, as people read it. */
export interface ActionText {
  /** The text of its button. */
  readonly label: string;
  /** The arguments of its command. Those in brackets are optional. */
  readonly args: string;
  /** Its effect, as a phrase that begins with a verb. */
  readonly about: string;
  /** `true` if it cannot be undone. */
  readonly isFinal?: boolean;
}

/** The actions by the names of their commands. */
export const ACTIONS = {
  "jobs retry": {
    label: "Retry",
    args: "QUEUE JOB",
    about: "retries a failed job",
  },
  "jobs retry-all": {
    label: "Retry all",
    args: "QUEUE",
    about: "retries all failed jobs, in the order in which they were added",
  },
  "jobs remove": {
    label: "Remove",
    args: "QUEUE JOB",
    about: "deletes a job in any state",
    isFinal: true,
  },
  "jobs pause": {
    label: "Pause",
    args: "QUEUE",
    about: "stops starting jobs on all nodes",
  },
  "jobs resume": {
    label: "Resume",
    args: "QUEUE",
    about: "continues a paused queue",
  },
  "topics retry": {
    label: "Retry",
    args: "TOPIC CONSUMER [POSITION]",
    about: "retries one dead letter, or all",
  },
  "topics discard": {
    label: "Discard",
    args: "TOPIC CONSUMER POSITION|all",
    about: "deletes one dead letter, or all",
    isFinal: true,
  },
  "workflows retry": {
    label: "Retry",
    args: "WORKFLOW RUN",
    about: "continues a failed run, or tries a blocked one again",
  },
  "workflows cancel": {
    label: "Cancel run",
    args: "WORKFLOW RUN",
    about: "cancels a run, whose code can then clean up",
    isFinal: true,
  },
  "workflows remove": {
    label: "Remove",
    args: "WORKFLOW RUN",
    about: "deletes a run in any state",
    isFinal: true,
  },
  "workflows send": {
    label: "Send message",
    args: "WORKFLOW RUN NAME [DATA]",
    about: "sends a message to a run",
  },
  "stuck retry": {
    label: "Retry",
    args: "[ID]",
    about: "sends one stuck item again now, or all",
  },
  "stuck discard": {
    label: "Discard",
    args: "ID",
    about: "deletes a stuck item, so that those behind it can follow",
    isFinal: true,
  },
} as const satisfies Record<string, ActionText>;

export type ActionName = keyof typeof ACTIONS;

/** The clause that warns of the restart of a child run that is gone or cancelled. */
export const RESTART =
  "a retry of its parent repeats all its work, including its calls and the SQL of `once`";

/** Returns the warning for the removal of a run, or "" if it needs none. */
export function removalNote(
  { parent, state, handling }: {
    parent?: object;
    state: string;
    handling?: string;
  },
): string {
  const isNeeded = parent && state === "failed" && handling !== "handled";
  return isNeeded ? `Without this child run, ${RESTART}.` : "";
}

/** Returns the sentence on the jobs that `jobs retry-all` skips, after a space, or "" if there are none. */
export function skippedNote({ handled }: { handled?: number }): string {
  return handled
    ? ` Skipped ${handled} whose failure a run has handled: that run takes no result any more.`
    : "";
}

/** Returns the declaration of an action's command. `more` describes what only the command line offers. */
export function commandOf(
  name: ActionName,
  more: { readonly args?: string; readonly about?: string } = {},
): { readonly name: string; readonly args: string; readonly about: string } {
  const { args, about } = ACTIONS[name];
  return {
    name,
    args: args + (more.args ?? ""),
    about: about + (more.about ?? ""),
  };
}

/** Returns the arguments of an action, with their names in lower case. */
export function parametersOf(
  name: ActionName,
): { readonly name: string; readonly isOptional: boolean }[] {
  return ACTIONS[name].args.split(" ").map((word) => ({
    name: word.replace(/[^A-Z]/g, "").toLowerCase(),
    isOptional: word.startsWith("["),
  }));
}
