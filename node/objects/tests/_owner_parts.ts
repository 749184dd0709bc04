/** The parts of an owner, for tests of other packages that run a built-in class without a cluster. */
export { createObject } from "../api/keyed_object.ts";
export { segmentsOf } from "../owner/store/segments.ts";
export { WriteNumbers } from "../replication/write_numbers.ts";
