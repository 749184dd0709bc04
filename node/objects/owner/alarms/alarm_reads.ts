/** Limits the reads of alarms on a node. Each class reads all its partitions at the start, and a node may have hundreds. */
import { perNode } from "../../../behaviours/scope_internals.ts";
import { Slots } from "../../../common/slots.ts";

/** Maximum number of partitions whose alarms are being read. Each costs a timer until it is answered. */
const MAX_READS = 1_024;

/** Returns the slots that all classes of a node share. */
export const alarmReadsOf: (scope: object) => Slots = perNode(() =>
  new Slots(MAX_READS)
);
