/** The messages that the commands for queues, topics and workflows have in common. */
import { quoted } from "@devts/node/internal";
import type { RunParent } from "../workflows/types.ts";
import { hintFor } from "./arguments.ts";

/** Describes an unknown name, with the most similar one or else all known ones: `queue "mail": did you mean mails?` */
export function withHint(
  kind: string,
  name: string,
  known: readonly string[],
): string {
  const all = `: the ${kind}s are ${known.toSorted().join(", ")}`;
  const hint = known.length > 0 ? hintFor(name, known) || all : "";
  return `${kind} ${quoted(name)}${hint}`;
}

/** Returns a phrase such as `2 failed jobs of "mails"`. */
export function countOf(count: number, noun: string, owner: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"} of ${quoted(owner)}`;
}

/** Names the step that awaits a job or a run. */
export function parentOf({ parent }: { readonly parent?: RunParent }): string {
  return parent ? `${parent.workflow} ${parent.id}, step ${parent.step}` : "";
}
