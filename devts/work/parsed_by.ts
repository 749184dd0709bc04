/** Lets the gateway pass on what the schema of a route has returned, without loading topics or jobs. */
import type { StandardSchema } from "@devts/node";

/** The option of `publish` and `add` that names the schema whose output the data is. If that is the target's own, it does not run again. */
export const PARSED_BY: unique symbol = Symbol.for("devts.parsedBy");

/** The options of a message or a job whose data a schema has returned. */
export interface ParsedOptions {
  readonly [PARSED_BY]?: StandardSchema | undefined;
}
