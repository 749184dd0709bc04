/**
 * For the other packages of devts. Applications must not import it: any release may change it.
 *
 * @module
 */
export { backoff } from "./common/timers.ts";
export type {
  NodeMembershipContext,
  PeriodicTimers,
} from "./common/periodic_timers.ts";
export type { ObservedMachine } from "./common/observed_machine.ts";
export { epochOf } from "./incarnation.ts";
