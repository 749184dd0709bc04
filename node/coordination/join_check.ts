/** Refuses the start of a node that could not use the data of the cluster that it has joined. */
import { internalsOf } from "../behaviours/scope_internals.ts";
import type { Scope } from "../behaviours/scope.ts";
import { listed } from "../common/options.ts";
import type { Storage } from "../storage/types.ts";
import { VOLATILE } from "../storage/volatile.ts";
import { CoordinationError } from "./errors.ts";
import type { VoterRegisters } from "./paxos/voters.ts";

type AnyScope = Pick<Scope, "defer" | "logger" | "members" | "name">;

/** Returns the error for a feature of a node that has neither a storage nor a cluster. */
export function noStorageError(scope: Pick<Scope, "name">): TypeError {
  return new TypeError(
    `Cannot use "${
      featureOf(scope)
    }": this node has no storage. Pass \`storage\` to createNode(): postgres(url) for any number of servers, sqlite(path) for one, or memoryStorage() in tests. A script can \`join\` a server with SQLite instead`,
  );
}

/** Lets `start()` check a node that was given no voters: it is the only one, or without a storage, uses those of others. */
export function checkAtStart(
  scope: AnyScope,
  registers: VoterRegisters,
  storage: Storage | undefined,
): void {
  const internals = internalsOf(scope);
  const { start } = internals.node;
  const check = async (): Promise<void> => {
    if (scope.members.size === 0) {
      if (start.isAlone && !storage) throw noStorageError(scope);
      return;
    }
    const voters = await registers.findOtherVoters();
    // Every coordination handles "free", and those with voters also "hello".
    const others = [...scope.members.keys()].filter((id) =>
      internals.handles(id, "free") && !internals.handles(id, "hello") &&
      !internals.isGuest(id)
    );
    const why = voters.length > 0
      ? `the cluster that this node joins has its data on ${
        listed(voters)
      }, and this node would found a second one in its own storage. For a script, leave out \`storage\`. For a further server, pass the same \`voters\` on all, and start it with an empty storage`
      : others.length > 0
      ? `${
        listed(others)
      } keep its data in a database or with \`registers\`, and this node does not. Pass the same \`storage\` or \`registers\` as they have`
      : null;
    if (why === null) return;
    registers.refuse(why);
    // Tests give each node a `memoryStorage()`, also one that never uses this feature.
    if (storage && VOLATILE.has(storage)) {
      return void scope.logger.warn(`all calls of this node will fail: ${why}`);
    }
    throw new CoordinationError(
      "unreachable",
      `Cannot use "${featureOf(scope)}": ${why}`,
    );
  };
  start.checks.add(check);
  scope.defer(() => start.checks.delete(check));
}

function featureOf({ name }: Pick<Scope, "name">): string {
  return name.split("/")[0] ?? name;
}
