/** Finds a server for each queue, topic or workflow of a cluster. */
import { listIn, textIn } from "@devts/node/internal";

/** Maximum number of features of one kind. */
export const MAX_FEATURES = 500;
/** Time after which a node that hangs is left out, in ms. */
export const IDLE_TIMEOUT = 2_000;

interface OwnFeatures {
  readonly scope: { readonly id: string };
  readonly features: ReadonlyMap<string, unknown>;
}

/** Asks all nodes for the names of their features. */
type Ask = (
  options: { readonly timeout: number; readonly idleTimeout: number },
) => AsyncIterable<{ readonly from: string; readonly data: unknown }>;

/** Returns a node for each feature: this one, or the one that has answered first. `timeout` is in ms. */
export async function findServers(
  { scope, features }: OwnFeatures,
  timeout: number,
  ask: Ask,
  max = MAX_FEATURES,
): Promise<ReadonlyMap<string, string>> {
  const servers = new Map(features.keys().map((name) => [name, scope.id]));
  const idleTimeout = Math.min(timeout, IDLE_TIMEOUT);
  try {
    for await (const { from, data } of ask({ timeout, idleTimeout })) {
      for (const name of listIn(data, max).map((one) => textIn(one))) {
        const isNew = !servers.has(name) && servers.size < max;
        if (isNew) servers.set(name, from);
      }
    }
  } catch {
    // A guest may have no right to ask.
  }
  return servers;
}
