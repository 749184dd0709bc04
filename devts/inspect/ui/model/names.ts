/** Names nodes by role and host, such as `worker@app-3`. Any server that knows the same nodes finds the same names. */
import { isCommand } from "../../commands.ts";
import type { KnownNode } from "../../profiles.ts";

/** Matches the ids that devts makes. */
const GENERATED = /^[0-9a-f]{32}$/;

/** Returns the name of a node of which only the id is known. */
export function plainName(id: string): string {
  if (isCommand(id)) return "the command line";
  return GENERATED.test(id) ? id.slice(0, 8) : id;
}

/** Returns the role of each node. Without a web tier, there are no workers either, only servers. */
function rolesOf(known: readonly KnownNode[]): Map<string, string> {
  const hasTiers = known.some(({ role }) => role === "web");
  return new Map(known.map(({ id, role }) => [
    id,
    role === "worker" && !hasTiers ? "server" : role,
  ]));
}

/** Returns the names of the nodes with generated ids. */
export function namesOf(known: readonly KnownNode[]): Map<string, string> {
  const roles = rolesOf(known);
  const namesakes = new Map<string, KnownNode[]>();
  for (const node of known.filter(({ id }) => GENERATED.test(id))) {
    const role = roles.get(node.id) || "node";
    const place = node.host || node.address;
    const name = place === ""
      ? `${role} ${plainName(node.id)}`
      // Such as Heroku's `web.1`.
      : place.split(/[^a-z]/).includes(role)
      ? place
      : `${role}@${place}`;
    namesakes.set(name, [...namesakes.get(name) ?? [], node]);
  }
  const names = new Map<string, string>();
  for (const [name, all] of namesakes) {
    const present = all.filter(({ goneFor }) => goneFor === null);
    for (const node of all) {
      // A server does not need a suffix because of its predecessors.
      const rivals = (node.goneFor === null ? present : all)
        .filter((other) => other !== node);
      // In containers, all processes may have the same id.
      const hasOwnPid = node.pid > 0 &&
        rivals.every(({ pid }) => pid !== node.pid);
      const suffix = hasOwnPid ? `[${node.pid}]` : `[${node.id.slice(0, 6)}]`;
      names.set(node.id, rivals.length > 0 ? name + suffix : name);
    }
  }
  return names;
}
