/** Gives the nodes of the test clusters their queue. */
import type { Node } from "@devts/node";
import { defineJobsWith, type JobsDefinition } from "../../define/jobs.ts";
import { mount } from "../../define/mount.ts";
import { jobsWith, type QueueParts } from "../jobs.ts";
import { SIZES } from "../owner/sizes.ts";
import type { Jobs, JobsOptions } from "../types.ts";

/** The queue of applications. */
export const REAL: QueueParts = { jobsWith, sizes: SIZES };

/** Mounts the definition of a queue without its handler. Scenarios start each worker at a chosen moment, with `work`. */
export function mountQueue(
  node: Node,
  parts: QueueParts,
  options: JobsOptions,
  name = "queue",
): Jobs<string, string> {
  const queue: JobsDefinition<string, string> = defineJobsWith(
    parts,
    name,
    () => "",
    options,
  );
  return mount(node, { queue }, { work: false }).queue;
}
