/**
 * The owners of partitions, as the nodes see them that wait for their answers. An owner that hangs stays a
 * member for some seconds. So a node that waits for it lets the hosts find out whether it still runs.
 */
import type { Scope } from "../../behaviours/scope.ts";
import type { Reader } from "../../wire/bytes.ts";
import { SUSPECT, writeName } from "../wire/object_messages.ts";
import type { Body, Exchange, ExchangeEvents } from "../peers/exchange.ts";
import type { SharedTable, TableFollower } from "../placement/shared_table.ts";
import { nodeOf } from "../placement/table.ts";

/** Time without an answer after which an owner is asked whether it runs, in ms. */
export const SUSPECT_AFTER = 700;

/** Options of {@linkcode OwnerMonitor}. */
export interface OwnerMonitorContext {
  readonly scope: Scope<ExchangeEvents>;
  readonly exchange: Exchange;
  readonly table: SharedTable;
}

/** A question without an answer. */
interface OwnerQuestion {
  readonly partition: number;
  readonly epoch: number;
  readonly resolve: (answer: Reader | null) => void;
}

/** Asks the owners of partitions on other nodes. */
export class OwnerMonitor implements TableFollower {
  /** The host on this node; `null` if the node only calls. */
  host: { suspect(node: string): void } | null = null;
  readonly #context: OwnerMonitorContext;
  /** The exchange limits their number. */
  readonly #questions = new Set<OwnerQuestion>();
  /** When each node was last suspected. Entries are deleted once no question waits. */
  readonly #suspected = new Map<string, number>();

  constructor(context: OwnerMonitorContext) {
    this.#context = context;
  }

  /**
   * Asks the owner of a partition. Resolves to `null` if there is no answer in time, or as soon as the
   * partition has another owner.
   */
  async ask(
    partition: number,
    kind: number,
    body: Body,
    timeout: number,
  ): Promise<Reader | null> {
    const { scope: { clock }, exchange, table } = this.#context;
    const entry = table.current?.partitions[partition];
    if (!entry) return null;
    const node = nodeOf(entry.owner);
    const { promise, resolve } = Promise.withResolvers<Reader | null>();
    const question = { partition, epoch: entry.epoch, resolve };
    this.#questions.add(question);
    const cancel = clock.after(SUSPECT_AFTER, () => this.#suspectOnce(node));
    exchange.ask(node, kind, body, timeout).then(resolve);
    const answer = await promise;
    cancel();
    this.#questions.delete(question);
    if (this.#questions.size === 0) this.#suspected.clear();
    return answer;
  }

  /** Lets the hosts find out whether a node still runs. */
  suspect(node: string): void {
    const { table, scope, exchange } = this.#context;
    this.host?.suspect(node);
    for (const other of (table.current?.hosts ?? []).map(nodeOf)) {
      if (other !== node && other !== scope.id) {
        exchange.tell(other, SUSPECT, (to) => writeName(to, node));
      }
    }
  }

  /** Ends the questions to former owners. */
  follow(): void {
    const partitions = this.#context.table.current?.partitions;
    for (const { partition, epoch, resolve } of this.#questions) {
      if (partitions?.[partition]?.epoch !== epoch) resolve(null);
    }
  }

  /** Suspects a node once for all questions of a moment: a busy owner should not get more work. */
  #suspectOnce(node: string): void {
    const now = this.#context.scope.clock.now();
    if (now - (this.#suspected.get(node) ?? -Infinity) < SUSPECT_AFTER) return;
    this.#suspected.set(node, now);
    this.suspect(node);
  }
}
