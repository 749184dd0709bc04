/** Connects voters to a node: requests carry their messages, and its storage keeps their votes. */
import { see } from "../../common/call_sites.ts";
import { LastingProblem } from "../../behaviours/lasting_problem.ts";
import { listed } from "../../common/options.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { RequestError } from "../../errors.ts";
import { Packer, unpack, type Wire } from "../../wire/carried_bytes.ts";
import type { Storage, StoredTable } from "../../storage/types.ts";
import { backupServiceOf } from "../backup_service.ts";
import { copyCheckOf } from "../copy_check.ts";
import type { Counts } from "../counters.ts";
import { checkAtStart } from "../join_check.ts";
import { VoterRegisters } from "./voters.ts";
import type { MessageKind } from "./voters_context.ts";

/** The messages of voters, as requests between the nodes of a cluster. */
export interface VoterEvents {
  vote(bytes: Wire): Wire;
  order(bytes: Wire): Wire;
  hello(bytes: Wire): Wire;
}

/** The name of the coordination that objects create for their table alone. */
const PRIVATE_VOTERS = "table";

const KINDS: readonly MessageKind[] = ["vote", "order", "hello"];

/** Creates registers on which voters of the cluster agree. */
export function voterRegisters(
  scope: Scope<VoterEvents>,
  voters: readonly string[],
  { storage, isSole, acceptsLoss, commandTimeout, counters, vacated }: {
    /** Resolves once a stand-in has closed the table. */
    readonly vacated?: Promise<void> | undefined;
    readonly storage: Storage | undefined;
    readonly isSole: boolean;
    readonly acceptsLoss: boolean;
    readonly commandTimeout: number;
    readonly counters: Counts;
  },
): VoterRegisters {
  const { id, cluster, name, codec, clock, wallClock, random } = scope;
  const internals = internalsOf(scope);
  const isPrivate = name.endsWith(`/${PRIVATE_VOTERS}`);
  const packer = new Packer(codec);
  if (voters.includes(id) && !storage) {
    throw new TypeError(
      `Cannot use "${name}" on node "${id}": it is a voter, and needs a storage, ` +
        'such as storage: sqlite("votes.db")',
    );
  }
  const usedAt = internals.callsOf("use").line();
  internals.node.expectVoters(voters);
  const check = copyCheckOf(scope);
  if (voters.length > 2) check?.replicated.add(name);
  const share = storage && voters.includes(id)
    ? backupServiceOf(scope).snapshots.sharing(scope)
    : null;
  const open = (): Promise<StoredTable> =>
    storage?.open({ cluster, name }, scope.logger).then((one) =>
      share?.(one) ?? one
    ) ??
      Promise.reject(new TypeError("There is no storage"));
  const registers = new VoterRegisters({
    id,
    voters,
    clock,
    wallClock,
    random,
    isSole,
    acceptsLoss,
    commandTimeout,
    counters,
    openTable: () => vacated?.then(open) ?? open(),
    onCommit: () => check?.changed(),
    others: () =>
      [...scope.members.keys()].filter((id) => !internals.isGuest(id)),
    isPresent: (id) => scope.members.has(id),
    async send(to, kind, bytes, timeout) {
      if (check && !await check.admits(to)) return "refused";
      try {
        const answer = await scope.request(to, kind, packer.pack(bytes), {
          timeout,
        });
        return internals.isGuest(to) ? "lost" : unpack(answer);
      } catch (error) {
        return wasHandled(error) ? "lost" : "refused";
      }
    },
    warn: (message, level = "warn") =>
      scope.logger[level](message + see(usedAt)),
  });
  for (const kind of KINDS) {
    internals.neverAwait(kind);
    scope.on(kind, async (data, { from }) => {
      const bytes = unpack(data);
      if (check && !await check.admits(from)) {
        throw new Error(
          "this node has no vote, as its file may be an old copy",
        );
      }
      return packer.pack(
        internals.isGuest(from)
          ? await registers.receiveFromGuest(kind, bytes, isPrivate)
          : await registers.receive(kind, bytes),
      );
    });
  }
  if (isSole || voters.length === 0) {
    checkAtStart(scope, registers, isSole ? storage : undefined);
  }
  scope.onSystem("join", ({ id }) => registers.joined(id));
  // Objects report their missing servers themselves.
  const report = isPrivate ? null : new LastingProblem(scope);
  const countMissing = (): void => {
    const { missing } = registers;
    counters.missingVoters = missing.length;
    report?.set(
      missing.length === 0
        ? null
        : `this node does not reach the voters ${
          listed(missing)
        }, so fewer further failures are tolerated. Start them, or check the network`,
    );
  };
  countMissing();
  scope.onSystem("join", countMissing);
  scope.onSystem("leave", countMissing);
  // Until its handlers are known, a member may count as a guest.
  internals.node.followHandlers(() => {
    if (counters.missingVoters > 0) countMissing();
  }, scope.signal);
  return registers;
}

/** Returns false if a request that failed was certainly not handled. */
function wasHandled(error: unknown): boolean {
  if (!(error instanceof RequestError)) return false;
  return !["unhandled", "invalid", "forbidden", "limit"].includes(error.reason);
}
