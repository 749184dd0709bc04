/** The internal parts with which tests outside this package choose the sizes of a queue. */
export { jobsWith } from "../jobs.ts";
export { SIZES } from "../owner/sizes.ts";
