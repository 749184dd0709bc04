/**
 * Reads the indexes on the disks of all hosts as one. An acknowledged change is on a majority of its replicas, so any
 * majority has its entry at least once. An entry that only a minority has may be outdated, so the owner of its key decides.
 */
import { listed } from "../../common/options.ts";
import { settledWithin } from "../../drainer.ts";
import { inParallel } from "../../common/in_parallel.ts";
import { majorityHas } from "../../common/majority.ts";
import { compareText } from "../../storage/sorted_rows.ts";
import { SearchError } from "../api/errors.ts";
import type {
  LabelEntry,
  LabelIndex,
  LabelMatches,
  LabelQuery,
} from "../labels/label_index.ts";
import { decodeRow, hasEntries, type LabelRow } from "../labels/row.ts";
import { nodeOf, type PartitionEntry } from "../placement/table.ts";
import { keyAt, partitionAt } from "../replica/label_entries.ts";
import {
  type HostAnswer,
  type HostPage,
  type HostQuery,
  isHostAnswer,
  readJson,
  writeJson,
} from "../labels/label_messages.ts";
import { LABEL_ENTRIES } from "../wire/object_messages.ts";
import type { KeyListsContext } from "./key_lists.ts";
import type { LabelRows } from "./label_rows.ts";

/** Time in which a host must answer, in ms, and that for a partial search. */
const TIMEOUT = 5_000;
const PARTIAL_TIMEOUT = 1_000;
/** Time for which a search waits for the hosts beyond a majority, in ms. Their answers save questions to owners. */
const GRACE = 20;
/** Number of keys about which owners are asked at the same time. */
const AT_ONCE = 32;

interface Context
  extends Pick<KeyListsContext, "scope" | "exchange" | "table"> {
  readonly labelRows: LabelRows;
  /** Asks the disk of this node, if it has one. */
  askOwn(query: HostQuery): Promise<HostAnswer> | undefined;
}

/** An entry, and the hosts that have it with the same row. */
interface Vote {
  readonly row: string | undefined;
  readonly hosts: string[];
}

export class HostsIndex implements LabelIndex {
  readonly position = /^[0-9a-f]{16}\/.{1,1024}$/s;
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
  }

  async read(query: LabelQuery, isPartial: boolean): Promise<LabelMatches> {
    const { partitions = [] } = this.#context.table.current ?? {};
    const pages = await this.#gather(partitions, query, isPartial);
    const [end = null] = [...pages.values()].flatMap(({ end }) => end ?? [])
      .sort(compareText);
    const hits: string[] = [];
    for (const term of query.probes) {
      const isReported = pages.values().some(({ hits }) => hits.includes(term));
      if (isReported && await this.#exists(term, isPartial)) hits.push(term);
    }
    const [first, ...others] = pages.values();
    if (
      first && query.rows === 0 &&
      others.every((page) => isSamePage(page, first))
    ) {
      return { count: first.found.length, entries: [], end, hits };
    }
    const entries: LabelEntry[] = [];
    const doubtful: string[] = [];
    const add = (position: string, row: LabelRow | null): void => {
      if (!row || !hasEntries(row, query.terms, position)) return;
      entries.push({ position, key: keyAt(position), row });
    };
    let counted = 0;
    for (const [position, { row, hosts }] of votesOf(pages, end)) {
      const { copies = [] } = partitions[partitionAt(position)] ?? {};
      const has = (host: string): boolean => hosts.includes(host);
      if (!isPartial && !majorityHas(copies, has)) doubtful.push(position);
      else if (query.rows === 0) counted++;
      else add(position, decodeRow(row));
    }
    await inParallel(
      doubtful,
      AT_ONCE,
      async (position) =>
        add(position, await this.#context.labelRows.read(keyAt(position))),
    );
    entries.sort((a, b) => compareText(a.position, b.position));
    return { count: counted + entries.length, entries, end, hits };
  }

  async namesOf(values: string, isPartial: boolean): Promise<string[]> {
    const { partitions = [] } = this.#context.table.current ?? {};
    const pages = await this.#gather(partitions, values, isPartial);
    return [...new Set([...pages.values()].flatMap(({ found }) => found))];
  }

  /** Returns true if a key has a term. The entry of a single host may be outdated. */
  async #exists(term: string, isPartial: boolean): Promise<boolean> {
    const query = { terms: [term], size: AT_ONCE, rows: 0, probes: [] };
    for (let after = "";;) {
      const { count, end } = await this.read({ ...query, after }, isPartial);
      if (count > 0 || end === null) return count > 0;
      after = end;
    }
  }

  /** Resolves to the pages of a majority of the replicas of each partition. */
  async #gather(
    partitions: readonly PartitionEntry[],
    query: HostQuery,
    isPartial: boolean,
  ): Promise<Map<string, HostPage>> {
    const { scope: { clock }, exchange } = this.#context;
    const pages = new Map<string, HostPage>();
    const building: string[] = [];
    const isEnough = (): boolean =>
      partitions.every(({ copies }) =>
        majorityHas(copies, (host) => pages.has(host))
      );
    const enough = Promise.withResolvers<void>();
    const hosts = new Set(partitions.flatMap(({ copies }) => copies));
    if (hosts.size === 0) {
      throw new Error(
        "the keys are in a database; pass it to this node as `storage`",
      );
    }
    const all = Promise.all(Array.from(hosts, async (host) => {
      const answer = await this.#ask(
        nodeOf(host),
        query,
        isPartial ? PARTIAL_TIMEOUT : TIMEOUT,
      )
        .catch((error) => exchange.failed(error));
      // The node may have a new disk.
      if (answer?.host !== host) return;
      if (answer.isComplete || isPartial) pages.set(host, answer.page);
      else building.push(nodeOf(host));
      if (isEnough()) enough.resolve();
    }));
    await Promise.race([all, enough.promise]);
    if (pages.size < hosts.size) await settledWithin(clock, all, GRACE);
    if (isEnough() || isPartial) return new Map(pages);
    throw building.length > 0
      ? new SearchError(
        "incomplete",
        `the index is still being built on ${listed(building)}`,
      )
      : new Error(
        "a majority of the replicas of some keys does not answer",
      );
  }

  async #ask(
    node: string,
    query: HostQuery,
    timeout: number,
  ): Promise<HostAnswer | null> {
    const { scope, exchange, askOwn } = this.#context;
    if (node === scope.id) return await askOwn(query) ?? null;
    const reader = await exchange.ask(
      node,
      LABEL_ENTRIES,
      (to) => writeJson(to, query),
      timeout,
    );
    return reader && readJson(reader, isHostAnswer);
  }
}

function isSamePage(a: HostPage, b: HostPage): boolean {
  return a.end === b.end && a.found.length === b.found.length &&
    a.found.every((position, i) => position === b.found[i]);
}

/** Returns the entries up to a position, which all pages cover. */
function votesOf(
  pages: ReadonlyMap<string, HostPage>,
  end: string | null,
): Map<string, Vote> {
  const votes = new Map<string, Vote>();
  for (const [host, { found, rows }] of pages) {
    const last = found.findLastIndex((position) =>
      end === null || compareText(position, end) <= 0
    );
    found.slice(0, last + 1).forEach((position, i) => {
      const vote = votes.get(position);
      if (!vote) votes.set(position, { row: rows[i], hosts: [host] });
      else if (vote.row === rows[i]) vote.hosts.push(host);
    });
  }
  return votes;
}
