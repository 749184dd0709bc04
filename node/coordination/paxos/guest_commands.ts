/** Limits the commands of guests. They never vote, change the voters, or change a table of objects. */
import { OBJECT_TABLES, PREFIX } from "../keys.ts";
import type { Command } from "../wire/voter_messages.ts";

/**
 * Returns true if the voters execute a command of a guest.
 *
 * @param isPrivate `true` if the registers hold nothing of the application, so that guests only read.
 */
export function isOpenToGuests(command: Command, isPrivate: boolean): boolean {
  if (command.kind === "read" || command.kind === "keys") return true;
  return command.kind === "change" && !isPrivate &&
    !command.change.key.startsWith(PREFIX.value + OBJECT_TABLES);
}
