/** Finds out why a command has failed, where its own error cannot tell. */
import type { Node, Scope } from "@devts/node";
import { isCommandId, printable } from "@devts/node/internal";

/** Time that servers have to answer, in ms. */
const TIMEOUT = 1_000;
const OMIT_JOIN =
  "Some nodes can be reached only through their database: set DATABASE_URL, and omit --join.";

/** Resolves to a sentence with a cause in the cluster, or to `null`. */
export async function causeInCluster(node: Node): Promise<string | null> {
  const needsRelay = !isRelayed(node) &&
    node.members.values().some((one) => isRelayed(one) && !isCommandId(one.id));
  return await outageOf(node).catch(() => null) ??
    (needsRelay ? OMIT_JOIN : null);
}

function isRelayed({ addresses }: Pick<Node, "addresses">): boolean {
  return addresses.some((address) => address.startsWith("pg-relay:"));
}

async function outageOf(node: Node): Promise<string | null> {
  const scope = node.use("devts.storage", (scope: Scope) => scope);
  const replies = scope.requestMany("outage", undefined, { timeout: TIMEOUT });
  for await (const { data } of replies) {
    if (typeof data === "string") return printable(data);
  }
  return null;
}
