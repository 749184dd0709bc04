/**
 * Creates the objects on which jobs, sessions, documents and rate limits stand. Applications must not import
 * it: any release may change it.
 *
 * @module
 */
export { internalObject, internalObjects, secretObjects } from "./objects.ts";
