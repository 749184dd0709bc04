/** The part of schema version 4 for a web tier whose workers are down. */
import type { Part } from "./part.ts";

/** Runs with the schema as `search_path`. */
export const TIERS: Part = {
  sql: "",
  operations: { "insert_outbox": "to_json(add_encoded(a::text))" },
};
