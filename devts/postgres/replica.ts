/** The database as the only replica of the keys of one feature. */
import type { DatabaseReplica } from "@devts/node/internal";
import {
  type Answer,
  type Head,
  isOk,
  type Row,
  type Selection,
  type Version,
} from "@devts/node/objects/internal";
import { itemOf, type Partitions } from "./partitions.ts";
import {
  anything,
  array,
  boolean,
  bytes,
  escape,
  escaped,
  integer,
  nullable,
  number,
  tuple,
} from "./results.ts";
import { Writer } from "./writer.ts";

const ROWS = nullable(array(tuple(escaped, bytes)));
const SELECTED = tuple(array(tuple(escaped, nullable(bytes))), boolean);
const OK = { ok: true } as const;
const DUE = nullable(number);

/** Returns the keys of a feature. */
export function postgresReplica(partitions: Partitions): DatabaseReplica {
  const writer = new Writer(partitions);
  const seal = partitions.batched("seal", anything);
  const confirm = partitions.batched("confirm", anything);
  const load = partitions.batched(
    "load",
    nullable(tuple(integer, integer, integer, DUE, ROWS)),
  );
  const list = partitions.batched(
    "list",
    array(tuple(escaped, integer, integer, integer, DUE)),
  );
  const alarms = partitions.batched("alarms", array(tuple(escaped, number)));
  const findResults = partitions.batched(
    "find_results",
    tuple(array(escaped), nullable(escaped)),
  );
  const forget = partitions.batched("forget", boolean);
  /** The rows of a small key come with its head, and last as long as the owner holds that. */
  const loaded = new WeakMap<Version, readonly Row[]>();
  return {
    get storageErrors() {
      return partitions.errors;
    },
    seal: async (term) => mapOk(await seal(term), () => true),
    // It shares the statement that renews the other leases. Only a refusal takes a second one, for its reason.
    confirm: async (term) =>
      (await partitions.held()).get(term.partition) === term.epoch
        ? OK
        : mapOk(await confirm(term), () => true),
    async confirmAll(terms) {
      const held = await partitions.held();
      return terms.map(({ partition, epoch }) =>
        held.get(partition) === epoch ? OK : null
      );
    },
    isEmpty: async ({ partition, epoch }) =>
      (await partitions.empty()).get(partition) === epoch,
    head: async (term, key) =>
      mapOk(await load(term, { key: escape(key) }), (found) => {
        const [epoch, n, size, due, rows] = found ?? [0, 0, 0, null, null];
        const head = headOf(epoch, n, size, due);
        if (rows) loaded.set(head.version, rows);
        return head;
      }),
    async rows(term, key, version, after) {
      const known = loaded.get(version);
      if (known && after === "") return { ok: known };
      if (loaded.delete(version) && after === known?.at(-1)?.[0]) {
        return { ok: [] };
      }
      const [epoch, n] = version;
      const item = itemOf(term);
      const { results: [rows], refusalOf } = await partitions.send({
        op: "page",
        items: [item],
        more: () => ({ key: escape(key), epoch, n, after: escape(after) }),
        shape: ROWS,
        isLarge: true,
      });
      const refusal = refusalOf(item);
      return refusal !== undefined ? refusal : rows ? { ok: rows } : "behind";
    },
    async select(term, key, selection) {
      const item = itemOf(term);
      const { results: [result], refusalOf } = await partitions.send({
        op: "select",
        items: [item],
        more: () => ({
          key: escape(key),
          ...withEscapedNames(selection),
          knowsPacks: true,
        }),
        shape: SELECTED,
        isLarge: true,
      });
      const refusal = refusalOf(item);
      if (refusal !== undefined) return refusal;
      return result ? { ok: { rows: result[0], isComplete: result[1] } } : null;
    },
    list: async (term, prefix, after) =>
      mapOk(
        await list(term, { prefix: escape(prefix), after: escape(after) }),
        (heads = []) =>
          heads.map(([key, ...head]) => [key, headOf(...head)] as const),
      ),
    async alarms(term, after, until) {
      const [key, since] = after ?? ["", 0];
      const range = {
        since,
        after: escape(key),
        until: Math.min(until, Number.MAX_VALUE),
      };
      return mapOk(await alarms(term, range), (due = []) => due);
    },
    keysWithResults: async (term, after) =>
      mapOk(await findResults(term, { after: escape(after) }), (page) => {
        const [keys = [], end = null] = page ?? [];
        return { keys, end };
      }),
    write: (changes) => writer.write(changes),
    insert: (term, n, keys) => writer.insert(term, n, keys),
    async forget(term, key, [epoch, n]) {
      const answer = await forget(term, {
        key: escape(key),
        "at_epoch": epoch,
        "at_n": n,
      });
      const isThere = isOk(answer) && !answer.ok;
      return isThere ? "behind" : mapOk(answer, () => true);
    },
  };
}

function withEscapedNames(selection: Selection): Selection {
  if ("names" in selection) {
    return { ...selection, names: selection.names.map(escape) };
  }
  const { from, to, after } = selection;
  return {
    ...selection,
    from: escape(from),
    to: escape(to),
    after: after && escape(after),
  };
}

function mapOk<T, const U>(answer: Answer<T>, map: (value: T) => U): Answer<U> {
  return isOk(answer) ? { ok: map(answer.ok) } : answer;
}

/** Returns the head of a key by its columns. */
export function headOf(
  epoch: number,
  n: number,
  size: number,
  due: number | null,
): Head {
  return { version: [epoch, n], size, alarm: Math.max(0, due ?? 0) };
}
