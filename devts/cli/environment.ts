/** The two variables that containers have, and from which commands find their cluster. */
import process from "node:process";
import { reasonOf } from "@devts/node/internal";
import { parseSecret } from "@devts/protocol/secret";

/** Returns a variable; `undefined` if it is empty, or if Deno may not read it. */
export function variable(
  name: "DATABASE_URL" | "CLUSTER_SECRET",
): string | undefined {
  const mayRead = typeof Deno === "undefined" ||
    Deno.permissions.querySync({ name: "env", variable: name }).state ===
      "granted";
  return mayRead && process.env[name]?.trim() || undefined;
}

/**
 * Returns the secrets in `CLUSTER_SECRET`. During a rotation, it may have several, with commas.
 *
 * @throws {Error} If one is malformed.
 */
export function secretsOfEnvironment(): Uint8Array[] | undefined {
  try {
    // `docker run --env-file` keeps the quotes.
    const text = variable("CLUSTER_SECRET")?.replace(/^(["'])(.*)\1$/s, "$2");
    return text?.replace(/,\s*$/, "").split(",").map(parseSecret);
  } catch (cause) {
    throw new Error(`CLUSTER_SECRET is wrong. ${reasonOf(cause)}`, { cause });
  }
}
