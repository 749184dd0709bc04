/** Lets the gateway publish what the schema of a route has returned, without loading topics. */
import type { StandardSchema } from "@devts/node";

/** The option of `publish` that names the schema whose output the data is. If that is the topic's, it does not run again. */
export const PARSED_BY: unique symbol = Symbol.for("devts.parsedBy");

/** The options of a message whose data a schema has returned. */
export interface ParsedOptions {
  readonly [PARSED_BY]?: StandardSchema | undefined;
}
