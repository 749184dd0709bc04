/** Lets monitoring read which stored features no node uses, without loading objects. `objects/inventory` finds them. */
import { quoted } from "../common/options.ts";
import { printable } from "../common/printable.ts";
import {
  isBoolean,
  isCount,
  oneOf,
  shape,
  stringUpTo,
} from "../common/shapes.ts";
import type { Scope } from "./scope.ts";
import { internalsOf } from "./scope_internals.ts";

/** Name of the behaviour that answers the dashboard and the command line. No guest has a right to it. */
const SERVICE = "devts.features";
/** Maximum number of unused features that a server reports. `devts features list` has all. */
export const MAX_UNUSED = 100;

/** The noun for the waiting work of each kind of feature. `state` is a coordination or replicated state. */
const WORK = {
  objects: "alarm",
  queue: "waiting job",
  topic: "unhandled message",
  workflow: "open run",
  state: "",
} as const;

/** The stored data of a feature. */
export interface FeatureSize {
  /** The name that backups use too, such as `accounts` or `mails/jobs`. */
  readonly name: string;
  readonly kind: keyof typeof WORK;
  readonly keys: number;
  /** Length of its rows, without indexes and further replicas. */
  readonly bytes: number;
  /** Number of alarms, waiting jobs, unhandled messages or open runs. */
  readonly waiting: number;
  /** Number of failed jobs, dead letters or failed runs. */
  readonly failed: number;
  /** `true` if the numbers come from a part of the data. */
  readonly isEstimate: boolean;
}

/** Returns true if a value from another node is the size of a feature. */
export const isFeatureSize: (value: unknown) => value is FeatureSize = shape<
  FeatureSize
>({
  name: stringUpTo(1_000),
  kind: oneOf(...Object.keys(WORK)),
  keys: isCount,
  bytes: isCount,
  waiting: isCount,
  failed: isCount,
  isEstimate: isBoolean,
});

interface UnusedEvents {
  unused(): readonly FeatureSize[];
}

/** The unused features of a cluster, as its servers have last found them. It reads no storage. */
class UnusedFeatures {
  readonly scope: Scope<UnusedEvents>;
  /** Returns those in the storages of this node. */
  own: () => readonly FeatureSize[] = () => [];

  constructor(scope: Scope<UnusedEvents>) {
    this.scope = scope;
  }

  /** Resolves to those of all servers that answer within a time in ms. */
  async all(timeout: number): Promise<FeatureSize[]> {
    const { scope } = this;
    const internals = internalsOf(scope);
    const replies = await Promise.all(
      [...scope.members.keys()]
        .filter((id) =>
          internals.handles(id, "unused") && !internals.isGuest(id)
        )
        .map((id) =>
          scope.request(id, "unused", undefined, { timeout }).catch(() => [])
        ),
    );
    const all = [...this.own(), ...replies.flat().filter(isFeatureSize)]
      .sort((a, b) => a.bytes - b.bytes);
    // Of several replicas, the largest one counts.
    return [...new Map(all.map((one) => [one.name, one])).values()]
      .sort((a, b) => b.bytes - a.bytes).slice(0, MAX_UNUSED);
  }
}

function create(scope: Scope<UnusedEvents>): UnusedFeatures {
  return new UnusedFeatures(scope);
}

/** Returns the reader for the node of a scope. */
export function unusedFeaturesOf(scope: object): UnusedFeatures {
  return internalsOf(scope).node.shared(create, SERVICE);
}

/** Returns a phrase such as `1 key, 2 kB, 7 waiting jobs`. */
export function describeSize(
  { kind, keys, bytes, waiting, failed, isEstimate }: FeatureSize,
): string {
  const count = (n: number, noun: string): string =>
    `${n} ${noun}${n === 1 ? "" : "s"}`;
  const parts = [
    count(keys, "key"),
    bytes < 1e7
      ? `${Math.ceil(bytes / 1e3)} kB`
      : `${Math.round(bytes / 1e6)} MB`,
    ...kind === "state" ? [] : [count(waiting, WORK[kind])],
    ...failed > 0 ? [`${failed} failed`] : [],
  ];
  return (isEstimate ? "estimated: " : "") + parts.join(", ");
}

/** Returns the problem of an unused feature, with its remedy. */
export function describeUnused(size: FeatureSize): string {
  return printable(
    `no server uses the stored feature ${quoted(size.name)} (${
      describeSize(size)
    }). If it was renamed, use its old name again. If it is retired, see \`devts features list\``,
  );
}
