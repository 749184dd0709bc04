/** The list of the workloads of `bench:apps`. */
import { COUNTER_WORKS, QUIET } from "./counter_works.ts";
import { FAULT_WORKS } from "./fault_works.ts";
import { IDLE, JOB_WORKS } from "./job_works.ts";
import { TOPIC_WORKS } from "./topic_works.ts";
import { WEB_WORKS } from "./web_works.ts";
import type { Work } from "./work.ts";
import { WORKFLOW_WORKS } from "./workflow_works.ts";

/** All workloads, in the order in which the servers of a setup run them. */
export const WORKS: readonly Work[] = [
  QUIET,
  IDLE,
  ...COUNTER_WORKS,
  ...WEB_WORKS,
  ...JOB_WORKS,
  ...TOPIC_WORKS,
  ...WORKFLOW_WORKS,
  ...FAULT_WORKS,
];
