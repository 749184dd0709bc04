/** Searches the labels of all features of a cluster, from any node that is no guest. */
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { propertiesOf } from "../../common/properties.ts";
import {
  arrayOf,
  type Guard,
  isBoolean,
  isCount,
  isString,
  isStrings,
  orNull,
  shape,
  textIn,
} from "../../common/shapes.ts";
import { reasonOf } from "../../errors.ts";
import type { Node } from "../../node.ts";
import { SearchError, TimeoutError } from "../api/errors.ts";
import { isLabelValues } from "../labels/row.ts";
import type {
  CountOptions,
  FindOptions,
  Found,
  FoundPage,
  LabelValue,
  Where,
} from "../labels/types.ts";
import { AdminClient, type AdminOptions } from "./client.ts";
import {
  type LabelReport,
  type LabelService,
  labelServiceOf,
  type SearchRequest,
} from "./label_service.ts";

/** Time that a server has for a search, in ms. By default, the search itself takes up to 30 s. */
const TIMEOUT = 35_000;

/** A feature with labels, and the nodes that have it. */
export interface LabelledFeature extends LabelReport {
  readonly servers: readonly string[];
}

const isReport = shape<LabelReport>({
  name: isString,
  feature: isString,
  prefix: isString,
  names: isStrings,
  indexes: arrayOf(isStrings),
  partitions: isCount,
  labelled: isCount,
});
const isFound = shape<Found>({
  key: isString,
  labels: isLabelValues,
  time: isCount,
});
const isPage = shape<FoundPage>({
  items: arrayOf(isFound),
  next: orNull(isString),
  isPartial: isBoolean,
});

/** Sends the searches of a tool. They reject with the same errors as on the server. */
export class LabelClient {
  readonly #admin: AdminClient;
  readonly #service: LabelService;
  readonly #signal: AbortSignal | undefined;

  private constructor(admin: AdminClient, signal: AbortSignal | undefined) {
    this.#admin = admin;
    this.#service = labelServiceOf(admin.scope);
    this.#signal = signal;
  }

  /** Returns a client. The node needs no features of its own. */
  static async of<E extends object>(
    node: Node<E>,
    options: AdminOptions = {},
  ): Promise<LabelClient> {
    return new LabelClient(await AdminClient.of(node, options), options.signal);
  }

  /** Returns the features that have labels, by name. During a deploy, it shows the lowest progress. */
  async features(): Promise<LabelledFeature[]> {
    const { scope, features } = this.#service;
    const without = internalsOf(scope).nodesWithout("features");
    const others = scope.members.keys().filter((id) => !without.has(id));
    const reports = await this.#admin.askAll(
      [...features.size > 0 ? [scope.id] : [], ...others],
      "its labels",
      (server, options) =>
        scope.request(server, "features", undefined, options),
      isReport,
    );
    return Array.from(
      Map.groupBy(reports, ({ item }) => item.feature).values(),
      (all) => ({
        ...all.reduce((a, b) => b.item.labelled < a.item.labelled ? b : a).item,
        servers: all.map(({ server }) => server),
      }),
    ).sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** Returns a page of the keys that have all these labels. */
  find(
    feature: LabelledFeature,
    where: Where,
    options: FindOptions = {},
  ): Promise<FoundPage> {
    return this.#ask(feature, "find", withNulls(where), options, isPage);
  }

  /** Counts the keys that have all these labels. */
  count(
    feature: LabelledFeature,
    where: Where,
    options: CountOptions = {},
  ): Promise<number> {
    return this.#ask(feature, "count", withNulls(where), options, isCount);
  }

  /** Returns the newest keys that have a value in any label. There is no next page. */
  withValue(
    feature: LabelledFeature,
    value: LabelValue,
    options: Omit<FindOptions, "after"> = {},
  ): Promise<FoundPage> {
    return this.#ask(feature, "withValue", value, options, isPage);
  }

  /** Returns the labels of a key; `null` if it has none. */
  labelsOf(feature: LabelledFeature, key: string): Promise<Found | null> {
    return this.#ask(
      feature,
      "labelsOf",
      key,
      {},
      (value) => value === null || isFound(value),
    );
  }

  async #ask<T>(
    { name, feature, servers }: LabelledFeature,
    method: SearchRequest["method"],
    argument: unknown,
    { signal = this.#signal, ...options }: FindOptions,
    isResult: Guard<T>,
  ): Promise<T> {
    const request = JSON.stringify(
      { feature, method, argument, options } satisfies SearchRequest,
    );
    let why = "no server has it any more";
    for (const server of servers) {
      const reply = await this.#service.scope
        .request(server, "search", request, {
          timeout: TIMEOUT,
          ...signal && { signal },
        })
        .catch((error) => void (why = reasonOf(error)));
      signal?.throwIfAborted();
      if (!isString(reply)) continue;
      const fields = propertiesOf(JSON.parse(reply));
      if (isResult(fields.result)) return fields.result;
      throw errorOf(fields);
    }
    throw new TimeoutError(`Cannot search "${name}": ${why}`);
  }
}

/** JSON would drop a label that is `undefined`, which must be refused. */
function withNulls(where: Where): object {
  return Object.fromEntries(
    Object.entries(where).map(([name, value]) => [name, value ?? null]),
  );
}

function errorOf(
  { error, reason, message }: Readonly<Record<string, unknown>>,
): Error {
  const text = textIn(message, 2_000) || "the reply of the server is malformed";
  if (reason === "incomplete" || reason === "index" || reason === "labels") {
    return new SearchError(reason, text);
  }
  if (reason === "timeout") return new TimeoutError(text);
  if (error === "TypeError") return new TypeError(text);
  return error === "RangeError" ? new RangeError(text) : new Error(text);
}
