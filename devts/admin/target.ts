/** Sends the commands for one queue, topic or workflow to a server that has it. */
import type { Scope } from "@devts/node";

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
