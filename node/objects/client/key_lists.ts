/** Lists the keys of all objects: page by page, from the owners of the partitions. */
import { pause } from "@devts/routing/clock";
import { listed } from "../../common/options.ts";
import { startedAhead } from "../../common/started_ahead.ts";
import type { Scope } from "../../behaviours/scope.ts";
import {
  readKeys,
  readKeysQuestion,
  writeKeys,
  writeKeysQuestion,
} from "../wire/key_messages.ts";
import { KEYS } from "../wire/object_messages.ts";
import { isAway } from "../../behaviours/members.ts";
import { NO_SERVER } from "./call_errors.ts";
import { TimeoutError } from "../api/errors.ts";
import type { Exchange, ExchangeEvents } from "../peers/exchange.ts";
import type { OwnerMonitor } from "./owner_monitor.ts";
import { NO_OWNER, type ServerMonitor } from "./server_monitor.ts";
import type { OwnedPartition } from "../owner/partition.ts";
import type { SharedTable } from "../placement/shared_table.ts";
import { nodeOf } from "../placement/table.ts";

/** Time in which an owner must answer, in ms. */
const TIMEOUT = 5_000;
/** Pause before an owner is asked again, in ms. */
const RETRY = 100;

/** Resolves to a page of keys, or to `null` if the owner does not answer. */
type Asked = Promise<readonly string[] | null>;

/** What {@linkcode KeyLists} needs. */
export interface KeyListsContext {
  readonly scope: Scope<ExchangeEvents>;
  readonly exchange: Exchange;
  readonly table: SharedTable;
  readonly owned: ReadonlyMap<number, OwnedPartition>;
  readonly owners: OwnerMonitor;
  /** `null` unless this node has `callOnly`. */
  readonly servers: ServerMonitor | null;
  /** Name of the class. */
  readonly title: string;
  /** Time without an answer after which a list fails, in ms. */
  readonly timeout: number;
}

/** Lists keys, also for other nodes. */
export class KeyLists {
  readonly #context: KeyListsContext;

  constructor(context: KeyListsContext) {
    this.#context = context;
    context.exchange.on(KEYS, async (reader) => {
      const { partition, start, after } = readKeysQuestion(reader);
      const own = context.owned.get(partition);
      const keys = await own?.keys(start, after).catch(() => null);
      return keys ? (to) => writeKeys(to, keys) : null;
    });
  }

  /** Iterates over all keys that begin with a string. */
  async *all(start: string): AsyncGenerator<string> {
    const { scope: { clock, signal }, table, timeout } = this.#context;
    const end = clock.now() + timeout;
    while (!table.current?.partitions.length) {
      signal.throwIfAborted();
      if (clock.now() >= end) throw this.#timedOut(NO_SERVER);
      await pause(clock, RETRY, signal);
    }
    const { length } = table.current.partitions;
    const partitions = startedAhead(
      length,
      (partition) => this.#askAhead(partition, start),
    );
    for (const [partition, asked] of partitions) {
      for (let after = "";;) {
        const keys = await this.#next(partition, start, after, asked.shift());
        const last = keys.at(-1);
        if (last === undefined) break;
        yield* keys;
        after = last;
      }
    }
  }

  /** Asks for two pages, as only an empty one ends a partition. It does not retry: the loop may never get there. */
  #askAhead(partition: number, start: string): Asked[] {
    const ask = (after: string): Asked =>
      this.#ask(partition, start, after).catch(() => null);
    const first = ask("");
    const second = first.then((keys) => {
      const last = keys?.at(-1);
      return last === undefined ? null : ask(last);
    });
    return [first, second];
  }

  /** Asks for the next keys until the owner answers. `ahead` is the first attempt, if that has begun. */
  async #next(
    partition: number,
    start: string,
    after: string,
    ahead: Asked | undefined,
  ): Promise<readonly string[]> {
    const { scope, table, timeout } = this.#context;
    const { clock, signal } = scope;
    const end = clock.now() + timeout;
    for (let asked = ahead;; asked = undefined) {
      signal.throwIfAborted();
      const keys = await (asked ?? this.#ask(partition, start, after));
      if (keys !== null) return keys;
      if (clock.now() >= end) break;
      if (!asked) await pause(clock, RETRY, signal);
    }
    const { copies = [] } = table.current?.partitions[partition] ?? {};
    const nodes = copies.map(nodeOf);
    const absent = nodes.filter((node) => isAway(scope, node));
    throw this.#timedOut(
      `a majority of the replicas of some keys does not answer; ${
        absent.length > 0
          ? `start ${listed(absent)}`
          : `check that ${listed(nodes)} run, and have not lost their disks`
      }`,
    );
  }

  #timedOut(why: string): TimeoutError {
    const { title, servers } = this.#context;
    return new TimeoutError(
      `Cannot list the keys of ${title}: ${servers?.lack ? NO_OWNER : why}`,
    );
  }

  async #ask(partition: number, start: string, after: string): Asked {
    const { owned, table, owners, scope } = this.#context;
    const node = nodeOf(table.current?.partitions[partition]?.owner ?? "");
    if (node === scope.id) {
      return await owned.get(partition)?.keys(start, after).catch(() => null) ??
        null;
    }
    const answer = await owners.ask(
      partition,
      KEYS,
      (to) => writeKeysQuestion(to, { partition, start, after }),
      TIMEOUT,
    );
    return answer && readKeys(answer);
  }
}
