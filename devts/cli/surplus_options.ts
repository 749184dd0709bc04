// deno-lint-ignore-file no-console -- writes for a person

/**
 * Handles the options that a command does not declare. Scripts pass one set of options to many
 * commands, so a harmless one only causes a warning. One that would change the outcome is refused.
 */
import {
  type Arguments,
  type Declaration,
  JOIN_OPTIONS,
  UsageError,
} from "./arguments.ts";

/** Options that select data. A command that ignored them would change or print too much. */
const FILTERS: readonly string[] = ["key", "id", "skip"];
/** Options that say how to reach a cluster or how to print, and not what to do. */
const HARMLESS: readonly string[] = [...JOIN_OPTIONS, "credential", "port"];

/**
 * Warns of each option that a command ignores.
 *
 * @throws {UsageError} If ignoring one would change the outcome.
 */
export function checkOptions(
  name: string,
  { options = [], ignores = [], isReadOnly = false }: Declaration,
  { names }: Arguments,
): void {
  const surplus = names.filter((one) => !options.includes(one));
  const hasTarget = !options.includes("join") ||
    names.includes("join") || names.includes("listen");
  if (surplus.includes("port") && !hasTarget) {
    throw new UsageError(
      `"${name}" does not take --port: name the port of a node with --join`,
    );
  }
  const refused = surplus.find((one) =>
    !ignores.includes(one) &&
    (FILTERS.includes(one) || !isReadOnly && !HARMLESS.includes(one))
  );
  if (refused !== undefined) {
    const own = options.filter((one) => !JOIN_OPTIONS.includes(one));
    throw new UsageError(
      `"${name}" does not take --${refused}, and has done nothing: ${
        FILTERS.includes(refused) ? "it cannot select by it. Remove" : "remove"
      } the option${own.length > 0 ? `, or use --${own.join(", --")}` : ""}`,
    );
  }
  for (const one of surplus) warnOfIgnored(one, `on "${name}"`);
}

/** Prints that an option has no effect under a condition, such as "without --identity". */
export function warnOfIgnored(option: string, condition: string): void {
  console.error(`Warning: --${option} has no effect ${condition}`);
}
