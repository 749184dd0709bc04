/** Runs searches for nodes that lack a feature, such as the command line. */
import { ALL_LABELS } from "../labels/marks.ts";
import type { Scope } from "../../behaviours/scope.ts";
import { internalsOf } from "../../behaviours/scope_internals.ts";
import { reasonOf } from "../../errors.ts";
import { propertiesOf } from "../../common/properties.ts";
import { isString, oneOf, shape } from "../../common/shapes.ts";
import { isRecord } from "../../wire/parts.ts";
import type { Finder, FinderContext } from "../client/finder.ts";
import { uncovered } from "../placement/table_labels.ts";

/** Name of the behaviour that all features of a node share. No guest has a right to it. */
const SERVICE = "devts.labels";

/** A feature with labels, as one node knows it. */
export interface LabelReport {
  /** Its name for users, and the name of its scope. */
  readonly name: string;
  readonly feature: string;
  /** The start of its stored keys, which results omit. */
  readonly prefix: string;
  /** The names of the labels that owners have seen so far. */
  readonly names: readonly string[];
  readonly indexes: readonly (readonly string[])[];
  /** Number of its partitions, and of those that need no relabelling. */
  readonly partitions: number;
  readonly labelled: number;
}

/** A call of a method of a {@linkcode Finder}, which checks the arguments. */
export interface SearchRequest {
  readonly feature: string;
  readonly method: "find" | "count" | "withValue" | "labelsOf";
  readonly argument: unknown;
  readonly options: object;
}

/** Requests and replies of searches are JSON, which keeps any string in any codec. */
export interface LabelEvents {
  features(): LabelReport[];
  /** Replies with `{ result }` or `{ error, reason, message }`, or with `null` if another server should be asked. */
  search(request: string): string | null;
}

type Feature = Pick<FinderContext, "scope" | "table" | "labels"> & {
  readonly finder: Finder;
};

const isRequest = shape<SearchRequest>({
  feature: isString,
  method: oneOf("find", "count", "withValue", "labelsOf"),
  argument: () => true,
  options: isRecord,
});

/** Returns the service of the node of a scope, which the first call creates. */
export function labelServiceOf(scope: object): LabelService {
  return internalsOf(scope).node.shared(createService, SERVICE);
}

function createService(scope: Scope<LabelEvents>): LabelService {
  return new LabelService(scope);
}

/** The features of a node that have labels. */
export class LabelService {
  readonly scope: Scope<LabelEvents>;
  /** The features by the names of their scopes. */
  readonly features: Map<string, Feature> = new Map();
  #isServing = false;

  constructor(scope: Scope<LabelEvents>) {
    this.scope = scope;
  }

  /** Lets tools search a feature, until it closes. */
  add(feature: Feature): void {
    const { scope } = feature;
    this.features.set(scope.name, feature);
    scope.defer(() => this.features.delete(scope.name));
    if (this.#isServing) return;
    this.#isServing = true;
    this.scope.on(
      "features",
      () => Array.from(this.features.values(), reportOf),
    );
    this.scope.on("search", (request) => this.#search(JSON.parse(request)));
  }

  async #search(request: unknown): Promise<string | null> {
    if (!isRequest(request)) throw new TypeError("the request is malformed");
    const { feature, method, argument, options } = request;
    const finder = this.features.get(feature)?.finder;
    if (!finder) return null;
    try {
      const result: unknown = await Reflect.apply(finder[method], finder, [
        argument,
        options,
      ]);
      return JSON.stringify({ result });
    } catch (error) {
      const { name, reason } = propertiesOf(error);
      return reason === "closed"
        ? null
        : JSON.stringify({ error: name, reason, message: reasonOf(error) });
    }
  }
}

function reportOf(
  { scope, table: { current }, labels, finder }: Feature,
): LabelReport {
  const partitions = current?.partitions.length ?? 0;
  return {
    name: finder.name,
    feature: scope.name,
    prefix: labels.prefix,
    names: current?.labels?.names ?? [],
    indexes: labels.indexes,
    partitions,
    labelled: current
      ? partitions - uncovered(current, labels.mark, ALL_LABELS)
      : 0,
  };
}
