/** Retires a storage server from all features of a cluster. */
import { pause } from "@devts/routing/clock";
import { isBoolean, isString, isStrings, shape } from "../../common/shapes.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { listed } from "../../common/options.ts";
import type { Node } from "../../node.ts";
import {
  advanceRemoval,
  type RemovalStatus,
  removalStatus,
} from "../placement/removal.ts";
import type { SharedTable } from "../placement/shared_table.ts";

/** Name of the behaviour that answers for all features of a node. No guest has a right to it. */
const SERVERS = "devts.servers";
/** Interval at which the servers are asked, in ms. */
const POLL = 500;
/** Time that a server has to answer, in ms. It may have to wait for the voters. */
const TIMEOUT = 25_000;

/** The progress of {@linkcode removeServer}. */
export interface RemovalProgress {
  /** Number of partitions that still have to move, in all features. */
  readonly left: number;
  /** Number of partitions that had to move. */
  readonly total: number;
  /** Other servers that are down. The removal may wait until they are back, or for 5 minutes. */
  readonly down: readonly string[];
}

/** Options of {@linkcode removeServer}. */
export interface RemoveServerOptions {
  /** Is called about twice a second. */
  readonly onProgress?: (progress: RemovalProgress) => void;
  /** Ends the wait. The replicas keep moving. */
  readonly signal?: AbortSignal;
}

/** The status of a removal in a feature. */
interface FeatureStatus extends RemovalStatus {
  readonly feature: string;
}

/** The requests between nodes. With `isCheck`, nothing is changed. */
interface RemovalEvents {
  remove(request: { id: string; isCheck: boolean }): FeatureStatus[];
}

/**
 * Retires a storage server permanently, whether it runs or not. Resolves when the objects, jobs, sessions and
 * documents of the cluster have all their replicas on other servers. If the server runs, it only calls from
 * then on. It is idempotent: after an interruption, call it again.
 *
 * @example Before a server is switched off
 * ```ts ignore check
 * import { removeServer } from "@devts/devts/objects";
 *
 * await removeServer(node, "app-4", {
 *   onProgress: ({ left }) => console.log(`${left} partitions to move`),
 * });
 * ```
 *
 * @param node Any node of the cluster that is no guest. It needs no features of its own.
 * @returns Rejects, before anything changes, if the server is unknown or a voter, if too few servers would be
 * left, or if partitions have no majority.
 */
export async function removeServer<E extends object>(
  node: Node<E>,
  id: string,
  options: RemoveServerOptions = {},
): Promise<void> {
  // Only a scope reaches the behaviours that the features of a node share.
  const scope = node.use(`devts.remove.${crypto.randomUUID()}`, (own) => own);
  const service = serviceOf(scope);
  await scope.close();
  await service.remove(id, options);
}

/** Lets removals reach the table of a feature, until the feature ends. */
export function offerRemoval<E extends object>(
  scope: Scope<E>,
  table: SharedTable,
): void {
  const service = serviceOf(scope);
  service.tables.set(scope.name, table);
  scope.defer(() => service.tables.delete(scope.name));
}

function createService(scope: Scope<RemovalEvents>): RemovalService {
  return new RemovalService(scope);
}

/** Returns the service of a node, which the first call creates. */
function serviceOf(scope: object): RemovalService {
  return internalsOf(scope).node.shared(createService, SERVERS);
}

/** Asks and answers for all features of a node. */
class RemovalService {
  /** The tables by the names of their features. */
  readonly tables = new Map<string, SharedTable>();
  readonly #scope: Scope<RemovalEvents>;

  constructor(scope: Scope<RemovalEvents>) {
    this.#scope = scope;
    internalsOf(scope).neverAwait("remove");
    scope.on(
      "remove",
      ({ id, isCheck }) => this.#answer(String(id), isCheck !== false),
    );
  }

  async remove(
    id: string,
    { onProgress, signal }: RemoveServerOptions,
  ): Promise<void> {
    const { clock, signal: closed } = this.#scope;
    const ended = AbortSignal.any(signal ? [closed, signal] : [closed]);
    const fail = (why: string): Error =>
      new Error(`Cannot remove server "${id}": ${why}`);
    /** The partitions left in each feature. One that no server reports for a moment keeps its number. */
    const open = new Map<string, number>();
    let total = 0;
    for (let isCheck = true;; isCheck = false) {
      ended.throwIfAborted();
      const all = await this.#askAll(id, isCheck);
      const known = all.filter(({ isKnown }) => isKnown);
      const byFeature = Map.groupBy(all, ({ feature }) => feature);
      for (const [feature, reports] of byFeature) {
        // One node may not reach a server that the others reach.
        const refusal = reports.every((one) => one.refusal !== "") &&
          reports[0]?.refusal;
        if (refusal) throw fail(`in "${feature}", ${refusal}`);
        open.set(feature, Math.max(...reports.map(({ left }) => left)));
      }
      if (isCheck && known.length === 0) {
        throw fail(
          all.length === 0
            ? "no server with replicas on its disk answers. Check that the servers run this version of devts, and that this node is no guest"
            : `it stores nothing of ${
              listed([...byFeature.keys()])
            }. Check its id`,
        );
      }
      const left = [...open.values()].reduce((sum, count) => sum + count, 0);
      total = Math.max(total, left);
      const down = [...new Set(known.flatMap(({ down }) => down))];
      onProgress?.({ left, total, down });
      if (left === 0) return;
      if (!isCheck) await pause(clock, POLL, ended);
    }
  }

  async #askAll(id: string, isCheck: boolean): Promise<FeatureStatus[]> {
    const all = await this.#answer(id, isCheck);
    const options = { timeout: TIMEOUT };
    const replies = this.#scope.requestMany("remove", { id, isCheck }, options);
    for await (const { data } of replies) {
      if (Array.isArray(data)) all.push(...data.filter(isStatus));
    }
    return all;
  }

  async #answer(id: string, isCheck: boolean): Promise<FeatureStatus[]> {
    const scope = this.#scope;
    const all = [...this.tables].map(async ([feature, table]) => {
      const status = removalStatus({ scope, table }, id);
      if (!isCheck && status?.refusal === "") await advanceRemoval(table, id);
      return status ? [{ ...status, feature }] : [];
    });
    return (await Promise.all(all)).flat();
  }
}

const isStatus = shape<FeatureStatus>({
  feature: isString,
  refusal: isString,
  isKnown: isBoolean,
  left: Number.isSafeInteger,
  down: isStrings,
});
