/** The requests and messages that the commands for queues, topics and workflows have in common. */
import type { Scope } from "@devts/node";
import { quoted } from "@devts/node/internal";
import type { RunParent } from "../workflows/types.ts";
import { hintFor } from "./arguments.ts";

type Commands<E> = Record<keyof E, (request: never) => unknown>;

/** Sends one of the commands `E` to a feature, and adds the `Field` that names it. `timeout` is in ms. */
export type Ask<E extends Commands<E>, Field extends string> = <
  K extends keyof E,
>(
  command: K,
  request: Omit<Parameters<E[K]>[0], Field>,
  timeout?: number,
) => Promise<ReturnType<E[K]>>;

/** The name of a feature in `Field`, and the function that asks a server about it. */
export type Target<E extends Commands<E>, Field extends string> =
  & Readonly<Record<Field, string>>
  & { readonly ask: Ask<E, Field> };

/** Returns the target for a feature such as `{ queue: "mails" }`. */
export function targetOf<E extends Commands<E>, Field extends string>(
  scope: Scope<E>,
  server: string,
  feature: Record<Field, string>,
  defaultTimeout: number,
): Target<E, Field> {
  // The compiler cannot pair a generic name with the types of its event.
  const untyped = scope as { request<A>(...args: unknown[]): Promise<A> };
  const ask: Ask<E, Field> = (command, request, timeout = defaultTimeout) =>
    untyped.request(server, command, { ...feature, ...request }, { timeout });
  return { ...feature, ask };
}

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
