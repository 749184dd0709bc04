import type { Scope } from "./scope.ts";

/** Returns true if a node is neither this one nor a member of the cluster. */
export function isAway(
  { id: self, members }: Pick<Scope, "id" | "members">,
  id: string,
): boolean {
  return id !== self && !members.has(id);
}
