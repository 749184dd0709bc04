/** The list of the workloads of `bench:apps`. */
import { APPLICATION_WORKS } from "./application_works.ts";
import { CEILING_WORKS } from "./ceiling_works.ts";
import { COUNTER_WORKS, QUIET } from "./counter_works.ts";
import { FAULT_WORKS } from "./fault_works.ts";
import { FIND_WORKS } from "./find_works.ts";
import { JOB_WORKS } from "./job_works.ts";
import { ONCE_WORKS } from "./once_works.ts";
import { STEADY_WORKS } from "./steady_works.ts";
import { TOPIC_WORKS } from "./topic_works.ts";
import { WEB_WORKS } from "./web_works.ts";
import type { Work } from "./work.ts";
import { WORKFLOW_WORKS } from "./workflow_works.ts";

/** All workloads, in the order in which the servers of a setup run them. */
export const WORKS: readonly Work[] = [
  ...STEADY_WORKS,
  ...APPLICATION_WORKS,
  QUIET,
  ...COUNTER_WORKS,
  ...WEB_WORKS,
  ...JOB_WORKS,
  ...TOPIC_WORKS,
  ...WORKFLOW_WORKS,
  ...ONCE_WORKS,
  ...FIND_WORKS,
  ...CEILING_WORKS,
  ...FAULT_WORKS,
];
