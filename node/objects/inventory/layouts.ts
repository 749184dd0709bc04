/**
 * The stored formats that a server must read without the code of their feature: an application that has retired its last
 * queue no longer loads that of queues. Released formats never change, and `tests/retired` checks these
 * against the real features.
 */
import type { FeatureSize } from "../../behaviours/unused_features.ts";
import { LANE } from "../../common/lanes.ts";
import { propertiesOf } from "../../common/properties.ts";
import { numberIn } from "../../common/shapes.ts";
import { OBJECT_TABLES, PREFIX } from "../../coordination/keys.ts";
import type { StoredKey } from "../../database/stored_features.ts";
import { Reader } from "../../wire/bytes.ts";

type Kind = FeatureSize["kind"];

/** The beginnings of the names of rows, and the key of a topic that has its consumers. */
export const ROWS = {
  job: "job/",
  run: "head",
  step: "step/",
  consumer: "consumer/",
  dead: "dead/",
  batch: "tail/",
  log: "log",
} as const;
export const TOPIC_HEAD = "head";
/** The `error` that marks a failed row as a cancelled job. */
const CANCELLED = "It was cancelled";

/** Each node with objects, a coordination or replicated state handles one of these events of that feature. */
export const EVENTS: readonly string[] = ["m", "free", "delta"];

/** Returns the kind of a feature that has objects. */
export function kindOf(feature: string): Kind {
  if (feature.endsWith("/jobs")) return "queue";
  if (feature.endsWith("/topic")) return "topic";
  return feature.endsWith("/workflow") ? "workflow" : "objects";
}

/** Returns the name that the application has passed to `use`, for a queue, a topic and other built-in features. */
export function shortNameOf(feature: string): string {
  return feature.replace(/\/(?:jobs|topic|workflow|all|counts)$/, "");
}

/** Returns the name of the coordination that a feature has for itself. */
export function votesOf(feature: string): string {
  return `${feature}/table`;
}

/** Returns the register with the table of owners of a feature. */
export function tableKeyOf(feature: string): string {
  return PREFIX.value + OBJECT_TABLES + feature;
}

/** Returns true if a register belongs to a feature. Those beside its table have the form `/PURPOSE/FEATURE`. */
export function isRegisterOf(feature: string, key: string): boolean {
  return key.replace(/^(v\/objects\/)\/[^/]+\//, "$1") === tableKeyOf(feature);
}

/** Groups the names in a storage by their features, and leaves out those of devts itself. */
export function byFeature(names: readonly string[]): Map<string, string[]> {
  const all = new Set(
    names.filter((name) => !name.startsWith("devts.")).sort(),
  );
  return Map.groupBy(all, (name) => {
    // A behaviour of the application may have objects with such a name.
    if (all.has(votesOf(name))) return name;
    const queue = name.replace(/\/results$/, "/jobs");
    return queue !== name && all.has(queue)
      ? queue
      : name.replace(/\/table$/, "");
  });
}

/** Returns true if a key has an alarm or unsent items, or is a run that has not ended. */
export function isActive({ alarm }: StoredKey): boolean {
  return alarm > 0 && alarm < 2 * LANE;
}

/** Returns true for the row of a job that has not finished. */
export function isWaiting(job: unknown): boolean {
  return propertiesOf(job).state === "waiting";
}

/** Returns true for the row of a failed job whose failure no parent has handled. */
export function isFailedJob(job: unknown): boolean {
  const { state, error, handled, ended } = propertiesOf(job);
  return state === "failed" && error !== CANCELLED && handled !== ended;
}

/** Returns true for the key of a failed run whose failure no parent has handled. */
export function isFailedRun({ alarm }: StoredKey): boolean {
  return Math.floor(alarm / LANE) === 2;
}

/** Returns the address of the child that a step awaits. */
export function childOf(step: unknown): unknown {
  const { order, child } = propertiesOf(step);
  return order === undefined && propertiesOf(child).address;
}

/** Returns the address of the run that an unfinished job or run will answer. */
export function parentOf(row: unknown): unknown {
  const { ended, parent = row } = propertiesOf(row);
  const { replyTo } = propertiesOf(parent);
  return !ended && Array.isArray(replyTo) && replyTo[0];
}

/** Returns the position after the messages of a batch, or after the sealed ones of a log. */
export function endOf(row: unknown): number {
  const [bytes]: unknown[] = Array.isArray(row) ? row : [];
  if (!(bytes instanceof Uint8Array)) return numberIn(propertiesOf(row).sealed);
  // The header has the first position at byte 1, and the number of messages at byte 19.
  return new Reader(bytes, 1).u48() + new Reader(bytes, 19).u32();
}

/** Returns the number of messages before a position that a consumer has not handled. */
export function lagOf(consumer: unknown, end: number): number {
  const { next, open } = propertiesOf(consumer);
  return Math.max(0, end - numberIn(next)) + numberIn(open);
}
