/**
 * The state on which voters agree: the table and the voters. Executes commands on it.
 */
import {
  type Command,
  type CommandAnswer,
  type Configuration,
  encodeKeys,
  type Member,
} from "../wire/voter_messages.ts";
import type { ChangeResult } from "../registers.ts";
import type { SessionAges } from "./session_ages.ts";
import type { Table } from "../table.ts";

/** The table and its voters. Voters accept both together. */
export interface State {
  /** The voters of the next ballot. They differ from those of this one if a member has changed. */
  readonly configuration: Configuration;
  readonly table: Table;
}

/** A command, and whether voters may have accepted its change. */
export interface SentCommand {
  readonly command: Command;
  readonly isSent: boolean;
}

/** Executes commands on a state, in their order. Their answers count once voters agree. */
export function execute(
  state: State & { readonly ages: SessionAges },
  batch: readonly SentCommand[],
  now: number,
): {
  readonly state: State;
  readonly answers: readonly CommandAnswer[];
  readonly hasChanged: boolean;
} {
  const { table, ages } = state;
  let { configuration } = state;
  let hasChanged = false;
  const answers = batch.map(({ command, isSent }): CommandAnswer => {
    switch (command.kind) {
      case "read": {
        const register = table.get(command.key);
        const age = ages.of(command.key, register.version, now);
        return doneWith({ ...register, isMade: false, ...age > 0 && { age } });
      }
      case "keys": {
        const value = encodeKeys(table.keys(command.key));
        return doneWith({ ...table.get(""), value, isMade: false });
      }
      case "copy":
        hasChanged = true;
        return doneWith({ ...table.get(""), isMade: false });
      case "replace": {
        const replaced = withMember(configuration, command.member);
        if (replaced !== configuration) hasChanged = true;
        configuration = replaced;
        return doneWith({ ...table.get(""), isMade: true });
      }
      case "change": {
        const isRetry = isSent || command.change.isRetry;
        const result = table.change({ ...command.change, isRetry });
        if (typeof result === "string") return { kind: result };
        if (result.isMade) hasChanged = true;
        return doneWith(result);
      }
    }
  });
  return { state: { configuration, table }, answers, hasChanged };
}

function doneWith(result: ChangeResult): CommandAnswer {
  return { kind: "done", result };
}

/**
 * Gives the place of a node to the contents of its new disk. The old contents never vote again,
 * so each majority from before this change has a node in common with each later one.
 */
function withMember(
  configuration: Configuration,
  member: Member,
): Configuration {
  const { n, members } = configuration;
  const old = members.find(({ id }) => id === member.id);
  if (old === undefined || old.uid === member.uid) return configuration;
  return {
    ...configuration,
    n: n + 1,
    members: members.map((one) => one === old ? member : one),
  };
}
