/** Reads some rows of a key from its only replica, and loads a key without its cold rows. */
import type { Codec } from "@devts/protocol";
import { pause } from "@devts/routing/clock";
import { compareText } from "../../storage/sorted_rows.ts";
import type { KeyReplicationContext } from "../replication/key_replication.ts";
import { MovedError } from "../replication/quorum.ts";
import {
  DATA,
  type Head,
  isOk,
  RESULT,
  type Row,
  type Selected,
  type Selection,
} from "../wire/replica.ts";
import { MAX_SELECTED } from "../replica/selection.ts";
import { type ColdLayout, endOf, MARKER, whyTooLarge } from "./rules.ts";

/** Length of the values from which a read ends, in bytes. */
export const PAGE_BYTES = 1_048_576;
/** Pause before a replica that has not answered is asked again, in ms. */
const RETRY = 50;

/** Why keys must stay small. Each reason is a clause that names the way out; `null` if there is none. */
export interface ColdLimits {
  /** Says why the partition cannot select rows, or is about to get other replicas. */
  whyNotPartial(): string | null;
}

/** What the reads of a partition need. */
export interface ColdContext
  extends Pick<KeyReplicationContext, "quorum" | "clock" | "signal"> {
  readonly codec: Codec;
  readonly limits: ColdLimits;
}

/** Reads rows by their stored names. It waits during an outage, and rejects with a `MovedError` after a failover. */
export async function select(
  { quorum, clock, signal }: ColdContext,
  key: string,
  selection: Selection,
): Promise<Selected> {
  while (quorum.canSelect && !quorum.isLost && !signal.aborted) {
    const answer = await quorum.ask(
      quorum.members[0] ?? "",
      async (replica, term) =>
        await replica.select?.(term, key, selection) ?? null,
    );
    if (isOk(answer)) return answer.ok;
    await pause(clock, RETRY, signal);
  }
  throw new MovedError();
}

/** Resolves to the rows of a key that are not cold, and those that its class needs; `null` if it must be loaded whole. */
export async function loadPartly(
  context: ColdContext,
  rules: ColdLayout,
  key: string,
  { version: [epoch], size }: Head,
): Promise<readonly Row[] | null> {
  const { quorum, limits, codec } = context;
  if (size < (rules.partialFrom ?? 1) || !quorum.canSelect) return null;
  const cold = rules.prefixes.map((name) => DATA + name).sort(compareText);
  const all: Row[] = [];
  if (rules.partialFrom === undefined) {
    const [marker] = await byNames(context, key, [MARKER]);
    if (!marker?.[1] || codec.decode(marker[1]) !== epoch) return null;
  } else {
    for (const from of cold) all.push(...await lastOf(context, key, from));
    if (all.length === 0) return null;
  }
  const ends = [...cold, endOf(RESULT)];
  const hot = (await Promise.all(
    [DATA, ...cold.map(endOf)].map((from, i) =>
      between(context, key, from, ends[i] ?? from)
    ),
  )).flat();
  const data = new Map<string, Uint8Array>();
  const known = new Set<string>();
  for (let rows = hot; rows.length > 0;) {
    for (const [name, value] of rows) {
      all.push([name, value]);
      known.add(name);
      if (value && name[0] === DATA) data.set(name.slice(1), value);
    }
    const needed = [...new Set(rules.needs(data))].filter((name) =>
      !known.has(DATA + name)
    );
    rows = await byNames(context, key, needed);
  }
  if (limits.whyNotPartial() === null) return all;
  // A key that is too large keeps its replica, and must go on working.
  return whyTooLarge(rules, size, (name) => data.get(name)) ? all : null;
}

/** Resolves to the last row with a prefix, if there is one. */
async function lastOf(
  context: ColdContext,
  key: string,
  from: string,
): Promise<readonly Row[]> {
  const range = { from, to: endOf(from), limit: 1, isReversed: true };
  return (await select(context, key, { ...range, maxBytes: PAGE_BYTES })).rows;
}

async function between(
  context: ColdContext,
  key: string,
  from: string,
  to: string,
): Promise<Row[]> {
  const all: Row[] = [];
  for (
    const range = { from, to, limit: MAX_SELECTED, maxBytes: PAGE_BYTES };;
  ) {
    const after = all.at(-1)?.[0];
    const { rows, isComplete } = await select(context, key, {
      ...range,
      after,
    });
    all.push(...rows);
    if (isComplete) return all;
  }
}

async function byNames(
  context: ColdContext,
  key: string,
  wanted: readonly string[],
): Promise<Row[]> {
  const all: Row[] = [];
  while (all.length < wanted.length) {
    const names = wanted.slice(all.length, all.length + MAX_SELECTED)
      .map((name) => DATA + name);
    const selection = { names, maxBytes: PAGE_BYTES };
    all.push(...(await select(context, key, selection)).rows);
  }
  return all;
}
