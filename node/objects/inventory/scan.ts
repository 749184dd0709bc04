/** Reads the stored data of a feature, for its size and for its ties to other features. It holds one page in memory. */
import type { Scope } from "../../behaviours/scope.ts";
import type { FeatureSize } from "../../behaviours/unused_features.ts";
import { quoted } from "../../common/options.ts";
import type {
  FeatureReader,
  StoredKey,
} from "../../database/stored_features.ts";
import { partsOf } from "../outbox/addresses.ts";
import { ITEMS, laneOfRow } from "../outbox/object_outbox.ts";
import { DATA } from "../wire/replica.ts";
import {
  childOf,
  endOf,
  isActive,
  isFailedJob,
  isFailedRun,
  isWaiting,
  kindOf,
  lagOf,
  parentOf,
  ROWS,
  TOPIC_HEAD,
} from "./layouts.ts";

const HEAD = [{ partition: 0, key: TOPIC_HEAD, size: 0, alarm: 0 }];

interface DecodedRow {
  readonly key: string;
  readonly name: string;
  readonly value: unknown;
}

/** One pass through a feature. */
export class Scan {
  readonly #scope: Pick<Scope, "codec" | "signal">;
  readonly #reader: FeatureReader;
  readonly #name: string;
  readonly #kind: FeatureSize["kind"];

  constructor(
    scope: Pick<Scope, "codec" | "signal">,
    reader: FeatureReader,
    name: string,
  ) {
    this.#scope = scope;
    this.#reader = reader;
    this.#name = name;
    this.#kind = reader.partitions > 0 ? kindOf(name) : "state";
  }

  /** Returns the size. After about `limit` keys it extrapolates, and after `limit` jobs it stops counting. */
  async measure(limit: number): Promise<FeatureSize> {
    const kind = this.#kind;
    let sum = { keys: 0, bytes: 0, waiting: 0, failed: 0 };
    /** The sum of the partitions before the present one. Keys are hashed, so those are a fair sample. */
    let sample = { ...sum, partitions: 0 };
    let read = 0;
    let isEstimate = false;
    for await (const page of this.#keys()) {
      if (read >= limit) isEstimate = true;
      if (isEstimate) break;
      for (const one of page) {
        if (one.partition > sample.partitions) {
          sample = { ...sum, partitions: one.partition };
        }
        sum.keys += Number(one.size > 0 || one.alarm > 0);
        sum.bytes += one.size;
        if (kind === "objects" || kind === "workflow") {
          sum.waiting += Number(isActive(one));
        }
        if (kind === "workflow") sum.failed += Number(isFailedRun(one));
      }
      read += page.length;
      for await (
        const { value } of this.#rows(kind === "queue" ? page : [], ROWS.job)
      ) {
        sum.waiting += Number(isWaiting(value));
        sum.failed += Number(isFailedJob(value));
        if (++read > limit) isEstimate = true;
        if (isEstimate) break;
      }
    }
    if (isEstimate && sample.keys > 0) {
      const scaled = (n: number): number =>
        Math.round(n * this.#reader.partitions / sample.partitions);
      sum = {
        keys: scaled(sample.keys),
        bytes: scaled(sample.bytes),
        waiting: scaled(sample.waiting),
        failed: scaled(sample.failed),
      };
    }
    if (kind === "topic") {
      sum.waiting = await this.#lag();
      for await (const _ of this.#rows(HEAD, ROWS.dead)) sum.failed++;
    }
    return { name: this.#name, kind, ...sum, isEstimate };
  }

  /** Describes some work of this feature that involves one of the addresses; `null` if there is none. */
  async workFor(addresses: readonly string[]): Promise<string | null> {
    const kind = this.#kind;
    if (kind === "state") return null;
    const isTarget = (address: unknown): boolean =>
      typeof address === "string" && addresses.includes(partsOf(address)[0]);
    const mayAwait = addresses.some((one) => kindOf(one) === "workflow");
    const title = (key: string): string =>
      `${quoted(key)} of ${quoted(this.#name)}`;
    for await (const page of this.#keys()) {
      const active = page.filter(isActive);
      const runs = kind === "workflow" ? active : [];
      for await (const { key, value } of this.#rows(runs, ROWS.step)) {
        if (isTarget(childOf(value))) {
          return `${title(key)} awaits it. Let that run finish, or remove it`;
        }
      }
      for await (const { key, name } of this.#rows(active, ITEMS)) {
        if (isTarget(laneOfRow(name))) {
          return `${
            title(key)
          } has items for it in its outbox. Let them arrive, or see \`devts stuck list\``;
        }
      }
      if (!mayAwait) continue;
      const children = kind === "queue"
        ? this.#rows(page, ROWS.job)
        : this.#rows(runs, ROWS.run);
      for await (const { key, name, value } of children) {
        if (isTarget(parentOf(value))) {
          return `${
            title(kind === "queue" ? name : key)
          } will answer one of its runs. Let that finish, or cancel it`;
        }
      }
    }
    return null;
  }

  /** Returns the number of messages that the slowest consumer has not handled. */
  async #lag(): Promise<number> {
    let [end, lag] = [0, 0];
    for (const prefix of [ROWS.log, ROWS.batch]) {
      for await (const { value } of this.#rows(HEAD, prefix)) {
        end = Math.max(end, endOf(value));
      }
    }
    for await (const { value } of this.#rows(HEAD, ROWS.consumer)) {
      lag = Math.max(lag, lagOf(value, end));
    }
    return lag;
  }

  async *#keys(): AsyncGenerator<readonly StoredKey[]> {
    for (let page: readonly StoredKey[] = [];;) {
      this.#scope.signal.throwIfAborted();
      page = await this.#reader.keys(page.at(-1));
      if (page.length === 0) return;
      yield page;
    }
  }

  async *#rows(
    keys: readonly StoredKey[],
    prefix: string,
  ): AsyncGenerator<DecodedRow> {
    const { codec, signal } = this.#scope;
    for (let [left, after] = [keys, ""]; left.length > 0;) {
      signal.throwIfAborted();
      const page = await this.#reader.rows(left, DATA + prefix, after);
      for (const [at, name, bytes] of page) {
        yield {
          key: left[at]?.key ?? "",
          name: name.slice(DATA.length),
          value: codec.decode(bytes),
        };
      }
      const [at, name] = page.at(-1) ?? [left.length, ""];
      [left, after] = [left.slice(at), name];
    }
  }
}
