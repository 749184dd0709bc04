/** Alarms in lanes, which `../objects/owner/alarms/alarm_lanes.ts` explains. Monitoring uses this without loading objects. */

/** Width of a lane, in ms: up to the year 2527. Sixteen fit into an alarm. */
export const LANE: number = 2 ** 44;
/** The time of an alarm that never fires. It keeps its key in a lane. */
export const NEVER: number = LANE - 1;

/** Returns the position from which a read gets all alarms after `at`. An empty key would stand for no position. */
export function startAfter(at: number): readonly [key: string, at: number] {
  return ["-", at];
}

/** Returns the alarm for a time in a lane. */
export function alarmIn(lane: number, time: number): number {
  return lane * LANE + Math.min(Math.max(1, Math.ceil(time)), NEVER);
}
