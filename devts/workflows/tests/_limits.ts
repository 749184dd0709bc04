/** The limits of workflows, for the simulations of the project that lower them. */
export { LIMITS, type Limits } from "../options.ts";
