/** Gives the routes of the dashboard their access to the cluster, and their limits. */
import type { Node } from "@devts/node";
import { quoted } from "@devts/node/internal";
import {
  AdminClient,
  type Feature,
  LabelClient,
} from "@devts/node/objects/internal";
import { type Inspector, inspectorOf } from "../cluster.ts";
import { type Redact, Values } from "./values.ts";

/** Time for which a request waits for an answer or a failover, in ms. */
export const TIMEOUT = 10_000;
/** Number of items on a page. */
export const PAGE = 25;
/** Time for which the list of features is reused, in ms. Each server reads all its tables for it. */
const MAX_AGE = 10_000;

/** The parameters of a request. A missing one is an empty string. */
export type Query = Readonly<
  Record<"name" | "id" | "state" | "filter" | "after", string>
>;

/** Some items, and the `after` of the next page. */
export interface Page<T> {
  readonly items: readonly T[];
  readonly next: string | null;
  /** Says why items may be missing. */
  readonly note?: string;
}

/** Ends a request with a status of HTTP. Its message is the whole response. */
export class Refusal extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** The cluster, as one handler of `inspect` reads it. */
export class Source {
  readonly node: Node<object>;
  readonly inspector: Inspector;
  readonly redact: Redact | undefined;
  #admin: AdminClient | null = null;
  #labels: LabelClient | null = null;
  #known = { at: -Infinity, features: new Array<Feature>() };

  constructor(node: Node<object>, redact: Redact | undefined) {
    this.node = node;
    this.inspector = inspectorOf(node);
    this.redact = redact;
  }

  values(feature: string, step?: string): Values {
    return new Values(
      { feature, ...step !== undefined && { step } },
      this.redact,
    );
  }

  async admin(): Promise<AdminClient> {
    return this.#admin ??= await AdminClient.of(this.node, {
      timeout: TIMEOUT,
    });
  }

  async labels(): Promise<LabelClient> {
    return this.#labels ??= await LabelClient.of(this.node, {
      timeout: TIMEOUT,
    });
  }

  /** Returns the objects with a name that the application has passed to `use`. Refuses secret ones. */
  async objects(name: string): Promise<Feature> {
    const now = this.inspector.clock.now();
    const find = ({ features } = this.#known): Feature | undefined =>
      features.find((one) => one.name === name) ??
        features.find((one) => one.name.startsWith(`${name}/`));
    if (
      now - this.#known.at > MAX_AGE || find()?.name !== name ||
      !find()?.partitions
    ) {
      this.#known = {
        at: now,
        features: await (await this.admin()).features(),
      };
    }
    const feature = find();
    if (!feature) {
      throw new Refusal(404, `There are no objects ${quoted(name)}.`);
    }
    // Even the names of rows would confirm that a session id is valid.
    if (feature.isSecret) {
      throw new Refusal(
        403,
        `The keys and contents of ${quoted(name)} are secret.`,
      );
    }
    return feature;
  }
}

/** @throws {TypeError} If a text is neither empty nor a whole number. */
export function numberOf(text: string): number {
  if (/^\d{0,15}$/.test(text)) return Number(text);
  throw new TypeError(`${quoted(text)} is no position`);
}
